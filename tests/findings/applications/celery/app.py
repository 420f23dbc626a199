"""The task of the workers, and a client for the workload `job-queue`."""
import json, sys, celery, kombu, redis
app = celery.Celery("jobs", broker="redis://redis1")
QUICK_REDELIVERY = {"visibility_timeout": 5, "unacked_mutex_expire": 5, "unacked_restore_throttle": 1}
app.conf.update(task_acks_late=True, broker_transport_options=QUICK_REDELIVERY)
store = redis.Redis("redis1", socket_timeout=1)
@app.task(name="work", autoretry_for=(redis.RedisError,), max_retries=None, default_retry_delay=1)
def work(job):
    store.rpush("done", job)
def execute(op):
    if op["type"] == "enqueue":
        return work.apply_async([op["message"]], retry=False) and {}
    return {"messages": list(map(int, store.lrange("done", 0, -1)))}
if __name__ == "__main__":
    for line in sys.stdin:
        try:
            print(json.dumps(execute(json.loads(line))), flush=True)
        except (redis.RedisError, kombu.exceptions.OperationalError) as error:
            print(json.dumps({"unknown": repr(error)}), flush=True)
