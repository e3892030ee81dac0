/** The ways to deploy, and to get in each other's way. */
import { setTimeout as delay } from 'node:timers/promises';
import { edit, open } from '../checkouts.ts';
import { deployed, deployWith, upCommand, wayAt } from '../deployments.ts';
import { ignoredFiles } from '../files.ts';
import { type Environment, isCurrent, isFollowed } from '../model.ts';
import type { Acts, Terminal, Turn } from '../turn.ts';
import { REPOSITORY } from '../world/world.ts';

function followFlags({ branch, head }: Environment): string {
  const values = Object.keys(ignoredFiles(head)).map(
    (path) => `${path === '.env' ? '--env-file' : '--secret-file'} ${path}`,
  );
  return `--follow ${REPOSITORY} --branch ${branch} ${values.join(' ')}`;
}

/** Opens a checkout for a deployment that may be the first. */
async function prepare(turn: Turn): Promise<Terminal> {
  const { state, head } = turn.env;
  if (state === 'new' && head.storage === 'external')
    await turn.manager.sh(`docker volume create ${head.environment}-rows`);
  if (state === 'new' && head.storage === 'absolute' && !turn.dice.oneIn(4)) {
    await turn.manager.sh(`mkdir -p /srv/rows/${head.environment}`);
    turn.env.directory = 'created';
  }
  return await open(turn);
}

export const deployActs: Acts = {
  up: {
    isBasic: true,
    states: ['new', 'serving', 'stopped', 'down'],
    when: (env) => !isFollowed(env),
    async play(turn, env) {
      const at = await prepare(turn);
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
    },
  },
  follow: {
    weight: 4,
    states: ['new', 'serving', 'down'],
    when: (env) => !isFollowed(env) && isCurrent(env) && env.head.storage !== 'device',
    play: async (turn, env) => deployWith(turn, await prepare(turn), upCommand(env, followFlags(env)), 'git'),
  },
  push: {
    weight: 1,
    when: isFollowed,
    async play(turn, env) {
      await edit(turn, await open(turn), { code: turn.fresh() });
      deployed(turn, { ...env.head, way: 'git' });
      turn.allowTime();
    },
  },
  'forced-push': {
    when: isFollowed,
    async play(turn, env) {
      const at = await open(turn);
      await edit(turn, at, { code: turn.fresh() }, 'git commit -qam Edit --amend; git push -qf');
      await deployWith(turn, at, `swarmd stack sync --force ${env.stack}`, 'git');
      // A poll may have seen the rewritten history first.
      turn.disturb();
    },
  },
  'follow-without-name': {
    weight: 1,
    states: ['new', 'serving'],
    needsCalm: true,
    when: (env, { environments: [production] }) =>
      env !== production && isFollowed(production) && production.stack === 'shop',
    // The directory has the name of production, which must stay as it is.
    play: async (turn, env) => (await open(turn)).try(`swarmd up ${followFlags(env)}`),
  },
  interrupt: {
    when: (env) => !isFollowed(env),
    async play(turn, env) {
      const at = await open(turn);
      await edit(turn, at, { code: turn.fresh() });
      await at.try(`timeout -s INT ${(1 + turn.dice.below(40)) / 10} ${upCommand(env)}`);
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      env.previous = null;
    },
  },
  'two-at-once': {
    when: (env) => !isFollowed(env) && env.head.storage !== 'device',
    async play(turn, env) {
      const { observer } = turn.stage;
      const [firstCode, secondCode] = [turn.fresh(), turn.fresh()];
      const first = await open(turn, 'laptop1');
      await edit(turn, first, { code: firstCode, defect: env.head.healthchecks ? 'hangs' : null });
      const second = await open(turn, 'laptop2');
      await edit(turn, second, { code: secondCode, defect: null });
      const race = async (at: Terminal, code: number): Promise<void> => {
        if (!(await at.try(upCommand(env, '--timeout 60s'))).ok) return;
        await observer.order(env);
        turn.expect(
          'wrong result',
          observer.served.has(code),
          `up succeeded on ${at.machine}, but version ${code} never served`,
        );
      };
      const seconds = turn.dice.below(5);
      turn.note(`the second of these commands starts ${seconds} s after the first`);
      await Promise.all([
        race(first, firstCode),
        delay(seconds * 1_000).then(() => race(second, secondCode)),
      ]);
      await deployWith(turn, second, upCommand(env), 'laptop');
      env.previous = null;
      turn.disturb();
    },
  },
  rollback: {
    weight: 12,
    when: ({ previous }) => previous !== null,
    async play(turn, env) {
      await turn.manager.must(`swarmd stack rollback --detach=false ${env.stack}`);
      deployed(turn, env.previous ?? env.release);
      env.previous = null;
    },
  },
};
