# Gives libSQL clients one URL for a SQL cluster: https://raft-sql:8238.
# Unlike the headless Service in raft.yaml, it sends connections only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: raft-sql
spec:
  selector:
    app.kubernetes.io/name: raft
  ports:
    - { name: sql, port: 8238, targetPort: 8238 }
