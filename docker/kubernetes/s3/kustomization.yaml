# SPDX-License-Identifier: Apache-2.0
#
# Keeps the long-term storage in an S3 bucket, so the nodes need no shared volume. Use it for a new cluster.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: millrace
resources: [../base]

configMapGenerator:
  - name: millrace-settings
    behavior: merge
    literals:
      # Name your bucket here, or in an overlay of your own.
      - MILLRACE_STORAGE=s3://BUCKET/millrace
      - AWS_REGION=us-east-1
      # A pod without credentials must not use the role of its machine.
      - AWS_EC2_METADATA_DISABLED=true

patches:
  - path: nodes.yaml
  - patch: |
      $patch: delete
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: millrace-storage
