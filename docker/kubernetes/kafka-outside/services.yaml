# SPDX-License-Identifier: Apache-2.0
#
# One service for each node. Clients must also reach a node while it hands its containers over.
apiVersion: v1
kind: Service
metadata:
  name: millrace-kafka-1
spec:
  type: NodePort
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: millrace-1}
  ports: [{port: 9094, nodePort: 31001}]
---
apiVersion: v1
kind: Service
metadata:
  name: millrace-kafka-2
spec:
  type: NodePort
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: millrace-2}
  ports: [{port: 9094, nodePort: 31002}]
---
apiVersion: v1
kind: Service
metadata:
  name: millrace-kafka-3
spec:
  type: NodePort
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: millrace-3}
  ports: [{port: 9094, nodePort: 31003}]
