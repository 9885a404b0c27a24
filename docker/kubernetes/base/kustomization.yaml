# SPDX-License-Identifier: Apache-2.0
#
# Three nodes and three ZooKeeper servers, with TLS and users, for Kubernetes 1.31 or newer.
# docs/operate/kubernetes.md has the steps: the pods need an image and the Secret millrace-secrets.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: millrace
resources:
  - namespace.yaml
  - zookeeper.yaml
  - nodes.yaml
  - storage.yaml
  - network-policy.yaml

# The ConfigMap's name gets a hash of its contents, so a changed setting restarts the nodes, one at a time.
configMapGenerator:
  - name: millrace-settings
    literals:
      - MILLRACE_ZOOKEEPER=zookeeper:2181/millrace
      # More would not fit into the pods' memory.
      - MILLRACE_HTTP_FOLLOWERS_MAX=2000
      # The root of a volume is not empty, and may not belong to the pod's user.
      - MILLRACE_STORAGE=file:/storage/millrace
