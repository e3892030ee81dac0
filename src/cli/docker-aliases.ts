/** Commands and flags that people know from docker and docker compose, and that have another name here. */

const COMMANDS: Readonly<Record<string, string>> = {
  compose: 'stack deploy -c FILE NAME',
  create: 'service create',
  deploy: 'stack deploy',
  down: 'stack rm NAME',
  inspect: 'service inspect',
  logs: 'service logs SERVICE',
  ls: 'service ls',
  ps: 'stack ps NAME" or "swarmd service ps SERVICE',
  restart: 'service update --force SERVICE',
  rm: 'service rm',
  rollback: 'service rollback SERVICE',
  run: 'service create IMAGE',
  scale: 'service scale SERVICE=REPLICAS',
  services: 'service ls',
  stop: 'service scale SERVICE=0',
  up: 'stack deploy -c FILE NAME',
  update: 'service update',
  version: '--version',
};

/** What to write here for docker's command `word`, as a sentence; undefined where no command does the same. */
export function dockerCommandHint(word: string): string | undefined {
  return Object.hasOwn(COMMANDS, word) ? `Use "swarmd ${COMMANDS[word]}"` : undefined;
}

/** Flags of `docker run` and of other clusters, and what services have instead. */
const FLAGS: Readonly<Record<string, string>> = {
  '--add-host': '--host',
  '--cpus': '--limit-cpu',
  '--image': 'IMAGE as the first argument',
  '--instances': '--replicas',
  '--memory': '--limit-memory',
  '--net': '--network',
  '--pids-limit': '--limit-pids',
  '--port': '--publish',
  '--restart': '--restart-condition',
  '--scale': '--replicas',
  '--tmpfs': '--mount type=tmpfs,target=PATH',
  '--volume': '--mount type=volume,source=NAME,target=PATH',
  '-e': '--env',
  '-l': '--label',
  '-m': '--limit-memory',
  '-p': '--publish',
  '-v': '--mount type=volume,source=NAME,target=PATH',
};

/**
 * What to write here for the flag, as a sentence; undefined where nothing does the same. `has` says which flags the command
 * has: on an update that of a list ends with `-add`.
 */
export function dockerFlagHint(flag: string, has: (flag: string) => boolean): string | undefined {
  const [name = '', ...value] = (Object.hasOwn(FLAGS, flag) ? (FLAGS[flag] ?? '') : flag).split(' ');
  const here = name.startsWith('-') ? [name, `${name}-add`].find(has) : has('--replicas') ? name : undefined;
  return here === undefined ? undefined : `Use ${[here, ...value].join(' ')}`;
}
