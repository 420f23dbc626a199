"""`app.py worker` does jobs. Without an argument it is a client for the workload `job-queue`."""
import json, sys, redis, rq
store = redis.Redis("redis1", socket_timeout=1)
queue = rq.Queue(connection=store)
def work(job):
    store.rpush("done", job)
def execute(op):
    if op["type"] == "enqueue":
        return queue.enqueue("app.work", op["message"], job_id=str(op["message"]), job_timeout=5) and {}
    # RQ promises that a job is done, or that an operator can find it.
    found = queue.failed_job_registry.get_job_ids() + queue.started_job_registry.get_job_ids()
    return {"messages": list(map(int, found + store.lrange(queue.key + ":intermediate", 0, -1) + store.lrange("done", 0, -1)))}
if __name__ == "__main__" and "worker" in sys.argv:
    rq.SimpleWorker(["default"], connection=redis.Redis("redis1")).work()
elif __name__ == "__main__":
    for line in sys.stdin:
        try:
            print(json.dumps(execute(json.loads(line))), flush=True)
        except redis.RedisError as error:
            print(json.dumps({"unknown": repr(error)}), flush=True)
