/** How each project stores the word "kept", and reads it back. Both scripts run in `service`, and may be repeated. */
const python = (code: string): string => `python3 - <<'END'\n${code}\nEND`;
const rabbit = (code: string): string =>
  python(`import pika; link = pika.BlockingConnection(); queue = link.channel(); ${code}; link.close()`);
/** RabbitMQ 3.10 can lose a queue that was declared just before it is killed, also outside any container. */
const FLUSH_QUEUES = "/usr/lib/rabbitmq/bin/rabbitmqctl eval 'mnesia:dump_log().'";
const MONGO = `from pymongo import MongoClient
def connect(host, **options): return MongoClient(host, serverSelectionTimeoutMS=5000, **options)
notes = connect('one,two,three', replicaset='main', w=3, journal=True, wtimeoutMS=10000).app.notes`;
const GITEA = 'curl -fsS -u ann:sesame123 http://git:3000/api/v1';
const SENTINEL = 'redis-cli -p 26379 sentinel';

export const applications = {
  rabbitmq: {
    service: 'broker',
    write: `${rabbit(
      "queue.confirm_delivery(); queue.queue_declare('orders', durable=True); queue.basic_publish('', 'orders', 'kept', pika.BasicProperties(delivery_mode=2))",
    )}\n${FLUSH_QUEUES}`,
    read: rabbit("print(queue.basic_get('orders')[2].decode())"),
    expected: 'kept',
  },
  redis: {
    service: 'sentinel1',
    write: 'redis-cli -e -h primary set note kept',
    read: `for host in primary replica; do redis-cli -h $host get note; done
      ${SENTINEL} master main | grep -A1 -x -e flags -e num-slaves -e num-other-sentinels | grep -v -- --
      ${SENTINEL} replicas main | grep -A1 -x -e flags -e master-link-status | grep -v -- --`,
    expected: 'kept kept flags master num-slaves 1 num-other-sentinels 2 flags slave master-link-status ok',
  },
  wordpress: {
    service: 'web',
    write: `curl -fsS 'http://web/wp-admin/install.php?step=2' -d weblog_title=kept -d user_name=ann \
      -d admin_password=sesame -d admin_password2=sesame -d admin_email=ann@example.test | grep -e Success -e Already`,
    read: `curl -fsS 'http://web/?rest_route=/' | python3 -c 'import json, sys; print(json.load(sys.stdin)["name"])'`,
    expected: 'kept',
  },
  gitea: {
    service: 'git',
    write: `curl -fsS http://git:3000/api/healthz
      ${GITEA}/user || gitea -w /data -c /data/app.ini admin user create --username ann --password sesame123 \
        --email ann@example.test --must-change-password=false
      ${GITEA}/repos/ann/kept || ${GITEA}/user/repos --json '{"name": "kept", "auto_init": true}'`,
    read: `${GITEA}/repos/ann/kept/raw/README.md`,
    expected: '# kept',
  },
  mongodb: {
    service: 'one',
    write: python(`${MONGO}
admin = connect('one', directConnection=True).admin
members = [{'_id': index, 'host': host} for index, host in enumerate(['one', 'two', 'three'])]
if 'setName' not in admin.command('hello'): admin.command('replSetInitiate', {'_id': 'main', 'members': members})
notes.insert_one({'text': 'kept'})`),
    // The write needs all three members.
    read: python(`${MONGO}\nnotes.insert_one({})\nprint(notes.find_one({'text': 'kept'})['text'])`),
    expected: 'kept',
  },
};
