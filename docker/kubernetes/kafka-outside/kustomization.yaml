# SPDX-License-Identifier: Apache-2.0
#
# Opens a second Kafka listener to clients outside Kubernetes. They reach node N, up to 9, at KAFKA_HOST:3100N.
# List this directory under `components`, after ../kafka, and add KAFKA_HOST to the ConfigMap millrace-settings.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

resources: [services.yaml]
patches:
  - target: {kind: StatefulSet, name: millrace}
    patch: |
      # Without this key, the pod does not start, instead of advertising the variable's name.
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: KAFKA_HOST, valueFrom: {configMapKeyRef: {name: millrace-settings, key: KAFKA_HOST}}}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: MILLRACE_KAFKA_LISTENERS, value: "outside:9094=$(KAFKA_HOST):3100$(MILLRACE_NODE_ID)"}
      - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {name: kafka-outside, containerPort: 9094}}
  - target: {kind: NetworkPolicy, name: millrace}
    patch: |
      - {op: add, path: /spec/ingress/-, value: {ports: [{port: 9094}]}}
