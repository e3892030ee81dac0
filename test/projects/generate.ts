/** Draws a project, and the commands of a day with it, from a seed. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Random, randomBelow } from '../../src/base/random.ts';
import { seededRandom } from '../support/fakes/seeded-random.ts';
import type { Project } from './compare.ts';
import { STAND_IN } from './stand-ins.ts';
import { buildStep, copySteps, DOWN, DOWN_WITH_VOLUMES, linesOf, QUERIES, type Step, UP } from './steps.ts';

const FILES: Readonly<Record<string, string>> = {
  '.env': 'REVISION=1\n',
  'app.env': 'QUOTED="two words"\nEMPTY=\n',
  'key.txt': 'secret\n',
  'site/Dockerfile': '',
};

function pick<T>(random: Random, ...choices: T[]): T {
  return choices[randomBelow(random, choices.length)] as T;
}

/** Each entry with a chance of one in three. */
function someOf(random: Random, entries: object): object {
  return Object.fromEntries(Object.entries(entries).filter(() => randomBelow(random, 3) === 0));
}

function drawService(random: Random, name: string, variables: object = {}): object {
  return {
    image: `example/${name}:1`,
    environment: { STAND_IN_NAME: name, PRICE: '$$5 ${UNSET:-each}', ...variables },
    ...someOf(random, {
      command: pick<unknown>(random, 'serve --title "a b"', ['serve', '']),
      entrypoint: ['/entry.sh', name],
      env_file: 'app.env',
      hostname: `${name}-Host`,
      read_only: true,
      restart: pick(random, 'always', 'unless-stopped', 'on-failure', 'no'),
      secrets: ['key'],
      configs: [{ source: 'motd', target: '/etc/motd' }],
      tmpfs: [pick(random, '/scratch', '/scratch:size=1m,mode=700')],
      user: pick(random, '1000', '1000:50', 'app'),
      working_dir: '/srv',
    }),
  };
}

function drawFile(random: Random): { services: { app: object }; [key: string]: object } {
  const isFixed = pick(random, true, false);
  const hasSeed = pick(random, true, false);
  const revision = { REVISION: '${REVISION}' };
  const db = {
    ...drawService(random, 'db', someOf(random, revision)),
    networks: { back: { aliases: ['database'], ...(isFixed && { ipv4_address: '172.29.0.50' }) } },
    volumes: ['data:/data', ...pick(random, [], ['/anonymous'])],
    healthcheck: { test: pick<unknown>(random, 'ready', ['CMD', 'ready']), interval: '1s', retries: 120 },
    ...someOf(random, { container_name: 'the-db', expose: [5432] }),
  };
  const afterDb = { db: { condition: pick(random, 'service_started', 'service_healthy') } };
  const seed = {
    image: 'example/seed:1',
    environment: { STAND_IN_EXIT: '0', STAND_IN_LOG: '/data' },
    networks: ['back'],
    volumes: ['data:/data'],
    depends_on: afterDb,
  };
  const afterSeed = { seed: { condition: 'service_completed_successfully' } };
  const app = {
    ...drawService(random, 'app', revision),
    networks: ['default', 'back'],
    depends_on: hasSeed ? pick<object>(random, afterDb, afterSeed) : afterDb,
    volumes: pick(random, [], ['data:/shared'], ['data:/shared:ro'], ['./uploads:/uploads:z']),
    ...someOf(random, { build: { context: 'site', args: { FLAVOUR: '${FLAVOUR:-plain}' } } }),
  };
  const web = {
    ...drawService(random, 'web'),
    ...pick<object>(
      random,
      { ports: ['8080:8000'] },
      { ports: ['127.0.0.1:8080:8000'] },
      { deploy: { replicas: 2 } },
    ),
    ...someOf(random, { links: ['app:backend'], volumes: ['./site:/site:ro'] }),
  };
  const ipam = { config: [{ subnet: '172.29.0.0/24' }] };
  return {
    services: { db, app, web, ...(hasSeed && { seed }) },
    networks: {
      back: {
        ...pick(random, {}, { driver: 'bridge' }),
        ...someOf(random, { internal: true }),
        ...(isFixed && { ipam }),
      },
    },
    volumes: { data: {} },
    secrets: { key: { file: 'key.txt' } },
    configs: { motd: { file: 'app.env' } },
  };
}

function drawSteps(random: Random, build: Step | undefined): Step[] {
  const service = (): string => pick(random, 'db', 'app', 'web');
  const choices: Step[][] = [
    [UP],
    [{ ...UP, edit: 'REVISION=2' }],
    [{ args: ['exec', '-T', service(), STAND_IN, '--exit', '3'], code: 3, read: linesOf, isPassive: true }],
    [
      {
        args: ['run', '--rm', '-T', '--no-deps', '--entrypoint', STAND_IN, 'app', '--exit', '4'],
        code: 4,
        read: linesOf,
      },
    ],
    [{ args: ['restart', service()] }],
    [{ args: ['stop', service()] }, pick(random, UP, { args: ['start'] })],
    [pick(random, DOWN, DOWN_WITH_VOLUMES), UP],
  ];
  const take = (): Step[] => choices.splice(randomBelow(random, choices.length), 1).flat();
  const day = [...take(), ...take(), ...take()];
  if (build !== undefined) {
    const lastUp = day.findLastIndex(({ args }) => args[0] === 'up');
    day.splice(lastUp === -1 ? day.length : lastUp, 0, build);
  }
  return [UP, ...pick<readonly Step[]>(random, QUERIES, copySteps('key.txt', 'db:/data/copy')), ...day];
}

export function generateProject(seed: number): Project {
  const random = seededRandom(seed);
  const file = drawFile(random);
  const files = { ...FILES, 'compose.yaml': JSON.stringify(file, null, 2) };
  return {
    name: `seed-${seed}`,
    steps: drawSteps(random, 'build' in file.services.app ? buildStep('FLAVOUR', `seed-${seed}`) : undefined),
    write(directory) {
      mkdirSync(join(directory, 'site'));
      // Only swarmd gives a directory that it creates to the container's user.
      if ('user' in file.services.app) mkdirSync(join(directory, 'uploads'));
      for (const [path, text] of Object.entries(files)) writeFileSync(join(directory, path), text);
    },
  };
}
