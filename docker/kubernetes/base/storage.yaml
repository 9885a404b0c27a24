# SPDX-License-Identifier: Apache-2.0
#
# Long-term storage. All nodes mount this one volume, so it needs a shared file system such as NFS or CephFS.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: millrace-storage
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 100Gi}
