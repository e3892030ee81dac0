/** Hints for commands and flags of `docker` and `docker compose` that have another name in swarmd. */

const COMMANDS: Readonly<Record<string, string>> = {
  create: 'service create',
  deploy: 'stack deploy',
  inspect: 'service inspect',
  logs: 'service logs SERVICE',
  ls: 'service ls',
  restart: 'service update --force SERVICE',
  rm: 'service rm',
  rollback: 'service rollback SERVICE',
  run: 'service create IMAGE',
  scale: 'service scale SERVICE=REPLICAS',
  services: 'service ls',
  stop: 'service scale SERVICE=0',
  update: 'service update',
  version: '--version',
};

const COMPOSE_COMMANDS: Readonly<Record<string, string>> = {
  attach: 'attach',
  push: 'compose build',
  volumes: 'compose config --volumes',
};

const COMMANDS_UNDER: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  swarmd: COMMANDS,
  'swarmd service': COMMANDS,
  'swarmd stack': COMMANDS,
  'swarmd compose': COMPOSE_COMMANDS,
};

/** A sentence that names the equivalent of Docker's command `word` under `parent`; undefined if there is none. */
export function dockerCommandHint(word: string, parent = 'swarmd'): string | undefined {
  const commands = COMMANDS_UNDER[parent] ?? {};
  return Object.hasOwn(commands, word) ? `Use "swarmd ${commands[word]}"` : undefined;
}

/** Flags of `docker run` and other orchestrators, and their equivalents for services. */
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
 * A sentence that names the equivalent of `flag`; undefined if there is none. `has` tests whether the command has a
 * flag: on `update`, list flags end with `-add`.
 */
export function dockerFlagHint(flag: string, has: (flag: string) => boolean): string | undefined {
  const [name = '', ...value] = (Object.hasOwn(FLAGS, flag) ? (FLAGS[flag] ?? '') : flag).split(' ');
  const here = name.startsWith('-') ? [name, `${name}-add`].find(has) : has('--replicas') ? name : undefined;
  return here === undefined ? undefined : `Use ${[here, ...value].join(' ')}`;
}
