# Runs the simulator as an Indexed Job on Kubernetes 1.29 or later, with one pod for each shard. Set SEEDS, SHARDS,
# `completions` and `parallelism` below. Each pod writes its results to its log, so the job needs no storage.
#
#     docker build -f raft-sim/fleet/Dockerfile -t raft-sim .    # push it, and put its name into this manifest
#     kubectl apply -f raft-sim/fleet/kubernetes.yaml
#     kubectl get job raft-sim --watch                           # Failed means that a shard has found a failure
#     for pod in $(kubectl get pods --selector job-name=raft-sim --output name); do
#       kubectl logs "$pod" > "shard-${pod##*/}.jsonl"
#     done
#     find . -name 'shard-*.jsonl' -empty -delete                # pods that were killed and replaced
#     raft-sim merge shard-*.jsonl

apiVersion: batch/v1
kind: Job
metadata:
  name: raft-sim
spec:
  completionMode: Indexed
  completions: 8 # as SHARDS
  parallelism: 8
  # A shard whose node is lost is run again. One that found a failure is not: it would find the same again.
  backoffLimitPerIndex: 2
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
      - action: FailIndex
        onExitCodes:
          operator: In
          values: [2, 3, 4, 5, 6, 7, 8, 9]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: raft-sim
          image: raft-sim
          workingDir: /tmp
          env:
            - name: SEEDS
              value: 0..8000
            - name: SHARDS
              value: "8"
          command:
            - sh
            - -c
            - |
              raft-sim run --seeds "$SEEDS" --shard "$JOB_COMPLETION_INDEX/$SHARDS" --jobs 1 --results results.jsonl > summary 2>&1
              code=$?
              cat results.jsonl || cat summary
              exit $code
          resources:
            requests:
              cpu: 1
              memory: 256Mi
            limits:
              memory: 1Gi
