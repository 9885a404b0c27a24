# SPDX-License-Identifier: Apache-2.0
#
# Turns on the Kafka port, for the same pods that may use the other ports. They begin at millrace:9092.
# List this directory under `components`, beside any of the others under `resources`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  - target: {kind: StatefulSet, name: millrace}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: MILLRACE_KAFKA_PORT, value: "9092"}}
      - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {name: kafka, containerPort: 9092}}
  - target: {kind: Service, name: millrace|millrace-nodes}
    patch: |
      - {op: add, path: /spec/ports/-, value: {name: kafka, port: 9092}}
  - target: {kind: NetworkPolicy, name: millrace}
    patch: |
      - {op: add, path: /spec/ingress/0/ports/-, value: {port: 9092}}
