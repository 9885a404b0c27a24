# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: millrace
spec:
  template:
    spec:
      containers:
        - name: millrace
          envFrom:
            - configMapRef: {name: millrace-settings}
            # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. A service account with a role needs neither.
            - secretRef: {name: millrace-s3, optional: true}
          volumeMounts:
            - {mountPath: /storage, $patch: delete}
      volumes:
        - {name: storage, $patch: delete}
