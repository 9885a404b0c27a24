# SPDX-License-Identifier: Apache-2.0
#
# For a trial on a single machine, as with kind or minikube. Name it under "components" in an overlay of the base.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  - target: {kind: StatefulSet}
    patch: |
      - {op: remove, path: /spec/template/spec/affinity}
      - {op: replace, path: /spec/template/spec/containers/0/resources/requests, value: {cpu: 50m, memory: 256Mi}}
      - {op: replace, path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage, value: 2Gi}
  # Pods on one machine can share a volume of any storage class.
  - target: {kind: PersistentVolumeClaim, name: millrace-storage}
    patch: |
      - {op: replace, path: /spec/accessModes, value: [ReadWriteOnce]}
      - {op: replace, path: /spec/resources/requests/storage, value: 5Gi}
