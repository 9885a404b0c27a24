# SPDX-License-Identifier: Apache-2.0
#
# These policies limit incoming connections only, because the addresses of DNS and S3 differ from site to site.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: millrace
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: millrace}
  policyTypes: [Ingress]
  ingress:
    # Clients and monitoring: all pods of this namespace, and of namespaces with this label.
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {millrace-client: "true"}
      ports: [{port: 9090}, {port: 12345}, {port: 10080}, {port: 10090}]
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: millrace}
      ports: [{port: 3181}]
---
# ZooKeeper has no TLS, and its servers do not authenticate each other.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zookeeper
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: zookeeper}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: millrace}
      ports: [{port: 2181}]
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: zookeeper}
      ports: [{port: 2888}, {port: 3888}]
