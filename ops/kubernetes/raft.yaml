# Three nodes on Kubernetes 1.28 or later; see docs/KUBERNETES.md.
apiVersion: v1
kind: Service
metadata:
  name: raft
spec:
  # Headless: each pod has a name, raft-1.raft and so on.
  clusterIP: None
  # A pod keeps its name while it stops, as it hands over then.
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
  # Ids are positive: pod raft-1 is node 1.
  ordinals:
    start: 1
  # In order, a pod that cannot start would keep those behind it, and so the quorum, away.
  podManagementPolicy: Parallel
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
      # The wait of preStop, and the 5 seconds of a stop.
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
          # What the Containerfile of a release builds.
          image: raft
          imagePullPolicy: IfNotPresent
          args: [start]
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DOMAIN
              value: raft.$(NAMESPACE).svc
            - name: RAFT_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: RAFT_PEERS
              value: 1=raft-1.$(DOMAIN):7238,2=raft-2.$(DOMAIN):7238,3=raft-3.$(DOMAIN):7238
            # For commands in the pod.
            - name: RAFT_ENDPOINTS
              value: raft-1.$(DOMAIN):7238,raft-2.$(DOMAIN):7238,raft-3.$(DOMAIN):7238
            - name: RAFT_LISTEN
              value: 0.0.0.0:7238
            - name: RAFT_HTTP
              value: 0.0.0.0:9238
            # Below the top of the volume, which is root's.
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
            # A pod is ready before the others have found its new address, so the next one stays
            # until all are back.
            preStop:
              exec:
                command: [raft, wait, healthy, --timeout, 2m]
          resources:
            requests: { cpu: 100m, memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: data, mountPath: /var/lib/raft }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 8Gi
