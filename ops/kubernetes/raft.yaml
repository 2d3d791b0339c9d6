# A three-node raft cluster for Kubernetes 1.28 or later. First create the cluster's secret:
#   raft secret new | kubectl create secret generic raft --from-file=secret=/dev/stdin
# See docs/guides/docker-and-kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: raft
spec:
  # A headless Service gives each pod a stable DNS name, such as raft-1.raft.
  clusterIP: None
  # Discovery must see pods that are not ready, because they may hold data. A pod also needs its
  # DNS name while it copies the data, and while it transfers leadership during shutdown.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: raft
  ports:
    - { name: raft, port: 7238, targetPort: raft }
    - { name: http, port: 9238, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raft
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: raft
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raft
spec:
  serviceName: raft
  replicas: 3
  # The pods are named raft-1, raft-2 and so on. Node ids are assigned automatically, and can differ
  # from these numbers.
  ordinals:
    start: 1
  # With ordered startup, one pod that cannot start would block the later pods and prevent a quorum.
  podManagementPolicy: Parallel
  # A node that runs changed code stops being ready within seconds after its state has diverged.
  # This delay lets the rollout stop at that pod.
  minReadySeconds: 15
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: raft
  template:
    metadata:
      labels:
        app.kubernetes.io/name: raft
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Covers the preStop timeout (2 minutes) and the node's graceful shutdown (up to 5 seconds).
      terminationGracePeriodSeconds: 130
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: raft
      containers:
        - name: raft
          # Build this image from the Containerfile of a release. If you push it to a registry, put
          # its full name here.
          image: raft
          imagePullPolicy: IfNotPresent
          # Only the first pods, as many as RAFT_VOTERS, may create the cluster. Otherwise further
          # pods with empty volumes could create a second one while the pods with data are Pending.
          # The second line is for kernels on which IPv6 is disabled.
          command:
            - sh
            - -c
            - |
                [ "${POD##*-}" -le "$RAFT_VOTERS" ] || export RAFT_EXPECT=0
                [ -e /proc/net/if_inet6 ] || export RAFT_HTTP="0.0.0.0:${RAFT_HTTP##*:}"
                exec raft "$@"
            - raft
          args: [start]
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DOMAIN
              value: raft.$(NAMESPACE).svc
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # Advertise the pod's DNS name. It stays the same when the IP address changes.
            - name: RAFT_ADVERTISE
              value: $(POD).$(DOMAIN):7238
            # The node reloads this file after the Secret has changed. Commands that run in the pod
            # also use it, and are operators.
            - name: RAFT_SECRET_FILE
              value: /etc/raft/cluster/secret
            # Give each new installation its own cluster name, so that installations reject each
            # other's pods if an IP address is reused. Do not add or change the name later: a node
            # refuses a volume that was created under another name. The default is "raft".
            # - name: RAFT_CLUSTER
            #   value: shop-production
            # For a SQL cluster, enable these three variables before the first start, and also apply
            # sql_service.yaml.
            # - name: RAFT_STORE
            #   value: sql
            # - name: RAFT_API
            #   value: "[::]:8238"
            # - name: RAFT_API_ALLOW_HOST
            #   value: raft-sql,raft-sql.$(NAMESPACE),raft-sql.$(NAMESPACE).svc,raft-sql.$(NAMESPACE).svc.cluster.local
            # If you set RAFT_BACKUP, encrypt the backups. Enable this variable and the volume
            # backup-key below, and create the Secret:
            #   raft backup keygen backup.key
            #   kubectl create secret generic raft-backup-key --from-file=backup.key
            # Nothing can be restored without the key, so store a copy outside Kubernetes.
            # - name: RAFT_BACKUP_KEY
            #   value: /etc/raft/backup-key/backup.key
            # Discovery: the Service's name resolves to every pod that has an IP address.
            - name: RAFT_FIND
              value: $(DOMAIN):7238
            # The number of voters. Extra replicas become spares (standby nodes without a vote).
            - name: RAFT_VOTERS
              value: "3"
            # Keep this shorter than the preStop timeout. During a rolling restart, a pod that lost
            # its volume then becomes a voter again before the next pod stops.
            - name: RAFT_REPLACE_AFTER
              value: 1m
            - name: RAFT_SELF_REPAIR
              value: "true"
            # Used by raft commands that run in the pod, such as the preStop hook and kubectl exec.
            - name: RAFT_ENDPOINTS
              value: $(RAFT_FIND)
            - name: RAFT_LISTEN
              value: 0.0.0.0:7238
            # The probes arrive over IPv4 or IPv6, and this address accepts both.
            - name: RAFT_HTTP
              value: "[::]:9238"
            # Use a subdirectory, because root owns the top directory of the volume.
            - name: RAFT_DATA
              value: /var/lib/raft/data
          ports:
            - { name: raft, containerPort: 7238 }
            - { name: http, containerPort: 9238 }
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Readiness means that a pod has data, not that it counts toward the quorum. A restarted
            # voter is ready before its peers reach it, and a pod with a new volume is ready before
            # it gets a vote. This hook therefore delays the shutdown until the other pods form a
            # quorum. The command identifies this pod's node by RAFT_ADVERTISE.
            preStop:
              exec:
                command: [raft, wait, safe-to-stop, --timeout, 2m]
          # The node reads this limit, and rejects new keys before it runs out of memory. 1 GiB is
          # enough for 500 MiB of keys, or for a SQL database of any size.
          resources:
            requests: { cpu: 100m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: data, mountPath: /var/lib/raft }
            # Imports, exports and restores from standard input need space for temporary files.
            # An emptyDir volume would make kubectl drain refuse to evict the pod.
            - { name: data, mountPath: /tmp, subPath: tmp }
            # Do not use subPath for a Secret, because the pod would not see a rotation.
            - { name: secret, mountPath: /etc/raft/cluster, readOnly: true }
            # - { name: backup-key, mountPath: /etc/raft/backup-key, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: raft, defaultMode: 0440 }
        # - name: backup-key
        #   secret: { secretName: raft-backup-key, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 8Gi
