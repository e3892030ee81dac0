/**
 * What users do with docker's commands on a cluster of one node, in order: the lines that are recorded of Docker's own
 * Swarm mode and then run against swarmd.
 *
 * No name can be the beginning of an id (each has a hyphen), and whatever moves is waited for before it is looked at.
 */

/** A command line, with its standard input; or a state to wait for before the next one. */
export type Step =
  | { readonly run: string; readonly input?: string }
  /** All wanted tasks of the service run and no other does. */
  | { readonly running: string; readonly tasks: number }
  /** The service's update, or rollback, has come to this state. */
  | { readonly updated: string; readonly state: string }
  /** No task of the stack or service is left. */
  | { readonly gone: string };

const IMAGE = 'swarmd-test/busybox:1';
const CREATE = 'service create --no-resolve-image';
const compose = (replicas: number): string => `version: "3.8"
services:
  one-svc:
    image: ${IMAGE}
    environment: {A: b}
    deploy: {replicas: ${replicas}}
`;

const cluster: readonly Step[] = [
  { run: 'swarm init' },
  { run: 'swarm join-token worker' },
  { run: 'swarm join-token -q manager' },
  { run: 'swarm join-token --rotate worker' },
  { run: 'swarm join-token nobody' },
  { run: 'swarm update --task-history-limit 4' },
  { run: 'swarm ca' },
  { run: 'swarm unlock-key' },
  { run: "info --format '{{json .Swarm}}'" },
  { run: 'node ls' },
  { run: "node ls --format '{{json .}}'" },
  { run: 'node inspect self' },
  { run: 'node inspect --pretty self' },
  { run: 'node update --label-add zone=a HOST' },
  { run: 'node update --label-rm nope HOST' },
  { run: "node ls --filter node.label=zone=a --format '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'" },
  { run: 'node demote HOST' },
  { run: 'node rm HOST' },
  { run: 'node inspect no-node' },
];

const objects: readonly Step[] = [
  { run: 'network create -d overlay --attachable --label a=b --subnet 10.9.0.0/24 net-app' },
  { run: 'network create -d overlay net-app' },
  { run: 'network ls --filter scope=swarm' },
  { run: 'network inspect net-app' },
  { run: 'secret create -l a=b key-one -', input: 'hidden' },
  { run: 'secret create key-one -', input: 'hidden' },
  { run: 'secret ls' },
  { run: 'secret inspect key-one' },
  { run: 'secret inspect --pretty key-one' },
  { run: 'secret inspect no-key' },
  { run: 'config create conf-one -', input: 'text\n' },
  { run: "config ls --format '{{json .}}'" },
  { run: 'config inspect conf-one' },
  { run: 'config inspect --pretty conf-one' },
  { run: 'config rm no-conf' },
];

const services: readonly Step[] = [
  {
    run: `${CREATE} --name web-front --replicas 2 --update-monitor 1s --network net-app --secret key-one --config source=conf-one,target=/conf -p 8080:80 -e A=b --label x=y --limit-memory 64m --reserve-cpu 0.1 --constraint node.labels.zone==a --stop-grace-period 1s ${IMAGE}`,
  },
  { running: 'web-front', tasks: 2 },
  { run: 'service ls' },
  { run: "service ls --format '{{json .}}'" },
  { run: 'service ps web-front' },
  {
    run: "service ps --no-trunc --format '{{.Name}} {{.Image}} {{.DesiredState}} {{.Error}} {{.Ports}}' web-front",
  },
  { run: 'service inspect web-front' },
  { run: 'service inspect --pretty web-front' },
  { run: 'node ps' },
  { run: 'network rm net-app' },
  { run: 'secret rm key-one' },
  { run: 'config rm conf-one' },
  { run: `${CREATE} --name web-front ${IMAGE}` },
  { run: `${CREATE} -d --name bad-one --constraint node.labels.zone ${IMAGE}` },
  { run: `${CREATE} -d --name bad-one --network no-net ${IMAGE}` },
  { run: `${CREATE} -d --name bad-one -p 8080:81 ${IMAGE}` },
  { run: 'service scale web-front=3' },
  { running: 'web-front', tasks: 3 },
  { run: 'service update --no-resolve-image --env-add B=c --update-parallelism 0 web-front' },
  { updated: 'web-front', state: 'completed' },
  { running: 'web-front', tasks: 3 },
  { run: 'service inspect web-front' },
  { run: 'service rollback web-front' },
  { updated: 'web-front', state: 'rollback_completed' },
  { running: 'web-front', tasks: 3 },
  { run: 'service inspect web-front' },
  { run: 'service rm web-front no-service' },
  { gone: 'web-front' },
];

const others: readonly Step[] = [
  { run: `${CREATE} -d --name run-one --stop-grace-period 1s ${IMAGE} sleep 1000` },
  { running: 'run-one', tasks: 1 },
  { run: `${CREATE} --name job-one --mode replicated-job --replicas 2 ${IMAGE} true` },
  { run: 'service ls --filter name=job-one' },
  { run: `${CREATE} -d --name all-one --mode global --stop-grace-period 1s ${IMAGE}` },
  { running: 'all-one', tasks: 1 },
  { run: 'service scale all-one=2' },
  { run: 'service ls --filter mode=global' },
  { run: 'service rm run-one job-one all-one' },
];

const stacks: readonly Step[] = [
  { run: 'stack deploy --resolve-image never -c - demo-stack', input: compose(2) },
  { running: 'demo-stack_one-svc', tasks: 2 },
  { run: 'stack ls' },
  { run: 'stack ps demo-stack' },
  { run: 'stack services demo-stack' },
  { run: 'service inspect demo-stack_one-svc' },
  { run: 'stack deploy --resolve-image never -c - demo-stack', input: compose(1) },
  { running: 'demo-stack_one-svc', tasks: 1 },
  { run: 'stack rm demo-stack' },
  { gone: 'demo-stack_one-svc' },
  { run: 'stack ps demo-stack' },
  { run: 'inspect no-such-thing' },
  { run: 'swarm leave' },
];

/** Every step, in order. `HOST` stands for the node's host name. */
export const steps: readonly Step[] = [...cluster, ...objects, ...services, ...others, ...stacks];
