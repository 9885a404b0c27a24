# SPDX-License-Identifier: Apache-2.0
#
# Clients begin here. The controller then sends them to single nodes, by the names of the service below.
apiVersion: v1
kind: Service
metadata:
  name: millrace
spec:
  selector: {app.kubernetes.io/name: millrace}
  ports:
    - {name: controller, port: 9090}
    - {name: https, port: 10080}
    # The same pages, because browsers block 10080.
    - {name: console, port: 10090}
---
apiVersion: v1
kind: Service
metadata:
  name: millrace-nodes
spec:
  clusterIP: None
  # Other nodes must reach a node while it starts, and while it hands its containers over.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: millrace}
  ports:
    - {name: controller, port: 9090}
    - {name: data, port: 12345}
    - {name: https, port: 10080}
    - {name: console, port: 10090}
    - {name: bookie, port: 3181}
---
# Two of three nodes must have an event before it is acknowledged.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: millrace
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: millrace}
---
# An overlay can give this account a role in the cloud, for S3.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: millrace
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: millrace
spec:
  serviceName: millrace-nodes
  replicas: 3
  # The pod millrace-1 is node 1.
  ordinals: {start: 1}
  # A single node serves nothing, so no pod may wait for another. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # The cluster's DNS may give out a pod's old address for 30 seconds.
  minReadySeconds: 30
  selector:
    matchLabels: {app.kubernetes.io/name: millrace}
  template:
    metadata:
      labels: {app.kubernetes.io/name: millrace}
    spec:
      serviceAccountName: millrace
      automountServiceAccountToken: false
      enableServiceLinks: false
      # 90 seconds for preStop, 60 to hand the containers over (leave-seconds), and a margin.
      terminationGracePeriodSeconds: 180
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        # Two nodes on one machine would fail together.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: millrace}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: millrace}
      containers:
        - name: millrace
          image: millrace-cluster
          command:
            - sh
            - -c
            - |
              # A node can add names only to a certificate that it issues itself.
              if [ -e /secrets/node.pem ]; then unset MILLRACE_TLS_NAMES; fi
              # All pods share their settings, but only the node whose disk is lost may get --replace-node.
              if [ -n "$LOST_NODE" ] && [ "$LOST_NODE" = "$MILLRACE_NODE_ID" ]; then set -- --replace-node "$LOST_NODE"; fi
              # Before Kubernetes 1.35, a pod does not get the zone of its machine as a label, so the settings name it.
              export MILLRACE_ZONE="${POD_ZONE:-$(printenv "ZONE_OF_$MILLRACE_NODE_ID")}"
              exec millrace node "$@"
          envFrom:
            - configMapRef: {name: millrace-settings}
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: MILLRACE_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: POD_ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - name: LOST_NODE
              valueFrom:
                configMapKeyRef: {name: millrace-lost-disk, key: node, optional: true}
            - {name: MILLRACE_DATA_DIR, value: /data/node}
            - {name: MILLRACE_BIND, value: 0.0.0.0}
            - {name: MILLRACE_ADVERTISE, value: $(POD).millrace-nodes.$(NAMESPACE).svc}
            - {name: MILLRACE_SECURITY, value: "on"}
            - {name: MILLRACE_SECRETS_DIR, value: /secrets}
            - {name: MILLRACE_ZOOKEEPER_PASSWORD_FILE, value: /secrets/zookeeper.password}
            - name: MILLRACE_TLS_NAMES
              value: millrace,millrace.$(NAMESPACE),millrace.$(NAMESPACE).svc,millrace.$(NAMESPACE).svc.cluster.local
            # With these two, preStop and 'kubectl exec' run commands as the administrator.
            - {name: MILLRACE_PROFILE, value: /secrets/admin.profile}
            - {name: MILLRACE_CONTROLLER, value: "localhost:9090"}
          ports:
            - {name: controller, containerPort: 9090}
            - {name: data, containerPort: 12345}
            - {name: https, containerPort: 10080}
            - {name: console, containerPort: 10090}
            - {name: bookie, containerPort: 3181}
          # A node counts as live while it replays its journal or waits for ZooKeeper, so it needs no startup probe.
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /v1/health/liveness}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /v1/health/readiness}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # The previous pod is ready before the logs have all their copies again, so wait for those.
            # SIGTERM follows even if this fails, and makes the node hand its containers over.
            preStop:
              exec:
                command: [millrace, cluster, wait-healthy, --timeout-seconds, "90"]
          # The node divides this limit on memory among its pools (docs/operate/sizing.md).
          # A limit on the processor would stall appends.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: storage, mountPath: /storage}
            - {name: secrets, mountPath: /secrets, readOnly: true}
      volumes:
        - name: storage
          persistentVolumeClaim: {claimName: millrace-storage}
        - name: secrets
          # 288 is mode 0440. The files belong to root, and the node reads them through fsGroup.
          secret: {secretName: millrace-secrets, defaultMode: 288}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
