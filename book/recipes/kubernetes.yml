# A sweep that outgrows one machine, as an indexed Kubernetes job:
#
#   run=$(date +%s)
#   sed "s/RUN/$run/" kubernetes.yml | kubectl apply -f -
#   kubectl wait --for=jsonpath='{.status.ready}'=1 --timeout=10m "job/splitbrain-judge-$run"
#   kubectl logs --follow "job/splitbrain-judge-$run"
#
#   splitbrain-parts   eight pods; each sweeps the shard of its index
#   splitbrain-judge   waits up to two hours for the shards, and merges them, including the partial
#                      results of terminated or running ones
#
# Every run has jobs and a folder of its own, so that it merges no shard of an earlier run.
#
# The image `splitbrain` is yours: the program, and your scenarios in its working directory. The claim
# `splitbrain-parts` is a volume that all pods can write to.
apiVersion: batch/v1
kind: Job
metadata:
  name: splitbrain-parts-RUN
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  template:
    spec:
      restartPolicy: Never
      volumes:
        - name: parts
          persistentVolumeClaim:
            claimName: splitbrain-parts
      containers:
        - name: part
          image: splitbrain
          volumeMounts:
            - name: parts
              mountPath: /parts
          env:
            - name: SEEDS
              value: "10000000"
            - name: PARTS
              value: "8"
            - name: FOLDER
              value: /parts/RUN
          command:
            - sh
            - -c
            - |
              mkdir -p "$FOLDER"
              part=$FOLDER/$JOB_COMPLETION_INDEX.jsonl
              splitbrain sweep scenarios -n "$SEEDS" --partition "slice:$((JOB_COMPLETION_INDEX + 1))/$PARTS" --format jsonl > "$part.new" &
              # The shell is process 1 and does not forward SIGTERM by itself. On that signal, the sweep writes its
              # results so far.
              sweep=$!
              trap 'kill -TERM "$sweep"; wait "$sweep"; exit 1' TERM
              wait "$sweep"
              # A shard with a verdict is done, even if it found a failure. A terminated shard is retried, and
              # its results are kept until then.
              case $? in 0 | 1 | 3) mv "$part.new" "$part" ;; *) exit 1 ;; esac
---
apiVersion: batch/v1
kind: Job
metadata:
  name: splitbrain-judge-RUN
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      volumes:
        - name: parts
          persistentVolumeClaim:
            claimName: splitbrain-parts
      containers:
        - name: judge
          image: splitbrain
          volumeMounts:
            - name: parts
              mountPath: /parts
          env:
            - name: PARTS
              value: "8"
            - name: FOLDER
              value: /parts/RUN
          command:
            - sh
            - -c
            - |
              # On SIGTERM, stop waiting and merge the results so far.
              terminated=
              trap 'terminated=yes' TERM
              for _ in $(seq 720); do
                  [ "$(ls "$FOLDER"/*.jsonl 2> /dev/null | wc -l)" -ge "$PARTS" ] && break
                  sleep 10
                  [ -n "$terminated" ] && break
              done
              splitbrain merge "$FOLDER"/*.jsonl* --junit "$FOLDER/splitbrain.xml"
