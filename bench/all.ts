/**
 * `npm run bench -- NAME [ARGUMENT...]` runs one benchmark, and `npm run bench -- --list` lists them all.
 * Without arguments it runs the standard set, which takes over an hour, and exits with 1 if any part failed.
 */
import { type Call, type ProgramTable, runProgram } from '../test/runner/programs.ts';

const standardSet: ProgramTable['programs'] = {
  executable: ['executable', 'start, memory and `service ls` of the executable', 'root, engine'],
  startup: ['startup', 'time until a new or restarted node is ready', 'root and engine for the peer'],
  memory: ['memory', 'memory of an idle one-node cluster', 'root and engine for the peer'],
  worker: ['worker', 'cost of an idle worker with 200 containers', 'root, engine'],
  replicas: ['replicas', 'starting and removing 60 containers', 'root, engine'],
  changes: ['changes', 'scaling and rolling updates of containers', 'root, engine'],
  'control-loop': ['control-loop', 'all planners in a large cluster', 'only Node'],
  scheduler: ['scheduler', 'tasks scheduled per second', 'only Node'],
  metrics: ['metrics', 'cost of a scrape on the leader', 'only Node'],
  pipeline: ['pipeline', 'from a request until 1,000 nodes have their tasks', 'only Node'],
  requests: ['requests', 'creating 1,000 services, beside Swarm mode', 'root and engine for the peer'],
  denials: ['access/denials', 'rolling updates during a flood of denied calls', 'only Node'],
  stacks: ['stacks/run', 'planning and applying large stacks', 'only Node'],
  formats: ['stacks/formats', 'reading Kubernetes and Marathon files', 'only Node'],
  compose: ['compose', '`up` beside Docker Compose', 'root, engine, Compose 5'],
  streams: ['streams/run', 'deployments with open WebSockets', 'root, engine, Compose 5, Chromium'],
  'large-overlay': ['large-overlay', 'changes with 1,000 nodes on one overlay', 'only Node'],
  endpoints: ['endpoints/run', 'time until all nodes know new endpoints', 'only Node'],
  'endpoint-cost': ['endpoints/node', 'what one changed endpoint costs a node', 'only Node'],
  offers: ['offers', 'time from a freed resource to its offer', 'only Node'],
  scale: ['scale/run', "the leader's cost with up to 5,000 nodes", 'root, 7 GB'],
  'first-answer': ['first-answer', "a new leader's first answers with 300,000 tasks", '4 GiB'],
  history: ['history/run', 'recording and querying a million changes', 'only Node'],
  dashboard: ['dashboard/run', 'the dashboard of a large cluster', 'root, Chromium'],
  samples: ['dashboard/samples', 'what the samples for charts cost the leader', 'only Node'],
  'log-search': ['dashboard/log-search', 'finding one line in a million', 'root, engine, Chromium'],
  idle: ['idle', 'CPU use of an idle leader with 1,000 workers', 'only Node'],
  ingress: ['ingress', 'throughput of the user-space proxy', 'only Node'],
  http: ['http/run', 'the HTTP router beside Traefik and haproxy', 'root, engine, wrk, h2load, haproxy'],
  network: ['network', 'virtual IPs, published ports and kernel rules', 'root'],
  dns: ['dns', 'DNS responses per second', 'dnsperf'],
  'data-plane': ['data-plane', "the data plane's memory, and lookups in restarts", 'root, engine, dnsperf'],
  api: ['api', 'long lists, and streams with many followers', 'root and engine for the peer'],
  kubernetes: ['kubernetes/run', "lists, watches and writes of Kubernetes' API", 'kubectl'],
  logs: ['logs', 'log lines per second', 'only Node'],
  'kept-logs': [
    'kept-logs',
    'searching kept logs, and updates that save them',
    'zstd; root and engine for updates',
  ],
  images: [
    'images',
    'sending an image to two nodes, beside a registry',
    'root, engine, docker, docker-registry',
  ],
  raft: ['raft/run', 'consensus beside etcd', 'etcd for the peer'],
  nomad: ['nomad/run', 'process tasks beside Nomad', 'root, 6 GiB, nomad or micromamba'],
};

export const benchmarks: ProgramTable = {
  script: 'bench',
  directory: 'bench',
  programs: {
    ...standardSet,
    elections: ['raft/elections', 'needless elections in an hour of writes', 'only Node'],
    failover: ['failover', 'time without writes after the leader is killed', 'only Node'],
    'in-use': ['in-use', 'memory of a manager that deploys and backs up', 'root, engine, restic'],
    'leader-loss': ['leader-loss', "tasks replaced when the leader's machine is lost", 'root'],
    push: ['push', 'deploying by `git push`, beside `up`', 'root, Engine 25+, PostgreSQL, micromamba'],
    regress: [
      'regress/run',
      'this checkout beside releases',
      'root, engine, restic, git history, npm registry',
    ],
    soak: ['soak/run', 'growth of memory and disk over 3,000 deploys', 'root, engine'],
    stalls: ['stalls/run', 'frozen, cut-off and dead machines', 'root, engine, PostgreSQL'],
    unchanged: [
      'unchanged',
      'an unchanged `up` and an idle node, beside the last release',
      'root, engine, git history, npm registry',
    ],
    updates: ['updates', 'requests lost in rolling updates', 'root'],
    volumes: [
      'volumes/run',
      'backups and moves, beside restic and rsync',
      'root, engine, restic, xfsprogs, rsync, sshd',
    ],
  },
};

/**
 * Releases up to 0.3.0 took several files of the standard set, as in `http/run memory`, and that still runs
 * each of them. Any other command line is one name with its arguments, as in `http memory`.
 */
export function callsOf(argv: readonly string[]): Call[] {
  if (argv.length === 0) return Object.keys(standardSet).map((name) => [name]);
  const nameByFile = new Map(Object.entries(standardSet).map(([name, [file]]) => [file, name]));
  // This was a single file in 0.1.0.
  nameByFile.set('endpoints', 'endpoints');
  const names = argv.map((word) => nameByFile.get(word));
  return names.every((name) => name !== undefined) ? names.map((name) => [name]) : [argv];
}

if (import.meta.main) {
  const argv = process.argv.slice(2);
  if (argv.length === 0)
    console.error('Running the standard set, which takes over an hour. To choose: npm run bench -- --list');
  for (const call of callsOf(argv)) if (runProgram(benchmarks, call) !== 0) process.exitCode = 1;
}
