/** Someone edits the project, and deploys it in the usual way. */
import { edit, open } from '../checkouts.ts';
import { compose, deployed, deployWith, ship, upCommand, usualCommand } from '../deployments.ts';
import { type Environment, hasSoleServer, isCurrent, isFollowed, isProject, LAPTOPS } from '../model.ts';
import { nameOf } from '../observation.ts';
import { isBuilt, type Project, type Values } from '../project.ts';
import type { Acts, Turn } from '../turn.ts';

/** After a rollback, a followed stack gives new values to another commit than the head. */
function takesValues(env: Environment): boolean {
  return !isFollowed(env) || isCurrent(env);
}

async function changeValue(turn: Turn, change: Partial<Values>): Promise<unknown> {
  const { env, dice } = turn;
  if (!isFollowed(env)) return await ship(turn, change);
  const at = await open(turn);
  await edit(turn, at, change);
  const send = (flags: string, mayRefuse = false): Promise<boolean> =>
    deployWith(turn, at, `swarmd stack values ${env.stack} ${flags}`, 'git', mayRefuse);
  if (!(env.head.envFile && 'key' in change)) return await send('--env-file .env');
  return (dice.oneIn(2) && (await send('--env-file app.env', true))) || (await send('--secret-file app.env'));
}

function defectsOf(env: Environment): NonNullable<Project['defect']>[] {
  const { head } = env;
  return [
    'crashes',
    isBuilt(head) ? 'build' : 'processor',
    ...(head.migration ? (['migration', 'migration'] as const) : []),
    // Only a check can tell that a program hangs, and a followed stack would wait for minutes.
    ...(head.healthchecks && !isFollowed(env) ? (['hangs'] as const) : []),
  ];
}

async function takeDown(turn: Turn): Promise<void> {
  await (await open(turn)).must(compose(turn.env, 'down --remove-orphans'));
  Object.assign(turn.env, { state: 'down', previous: null });
  turn.env.orphans.clear();
  turn.touch();
}

export const editActs: Acts = {
  'edit-code': { isBasic: true, weight: 3, play: (turn) => ship(turn, { code: turn.fresh() }) },
  'edit-variable': { play: (turn) => ship(turn, { greeting: turn.fresh() }) },
  'edit-page': {
    weight: 4,
    when: ({ head }) => head.site !== null,
    play: (turn) => ship(turn, { page: turn.fresh() }),
  },
  'pull-page': {
    weight: 4,
    when: (env) => env.head.site !== null && env.release.way === 'node' && isCurrent(env),
    // Unlike the shell, git replaces the file.
    async play(turn, env) {
      await edit(turn, await open(turn, turn.dice.pick(LAPTOPS)), { page: turn.fresh() });
      await deployWith(turn, await open(turn, turn.model.servers[0]), upCommand(env), 'node');
    },
  },
  'edit-port': {
    weight: 1,
    when: (env) => env.head.entrance === 'port' && takesValues(env),
    play: (turn, { head }) => changeValue(turn, { port: head.port + 1 }),
  },
  'change-password': { when: takesValues, play: (turn) => changeValue(turn, { password: turn.fresh() }) },
  'rotate-key': { weight: 3, when: takesValues, play: (turn) => changeValue(turn, { key: turn.fresh() }) },
  'roll-back-and-rotate-key': {
    weight: 6,
    // The model does not know whether another greeting came from a commit.
    when: (env) =>
      isFollowed(env) &&
      isCurrent(env) &&
      env.previous?.envFile === env.head.envFile &&
      env.previous.greeting === env.head.greeting,
    async play(turn, env) {
      const [at, key, previous] = [await open(turn), turn.fresh(), env.previous ?? env.release];
      await at.must(`swarmd stack rollback --detach=false ${env.stack}`);
      deployed(turn, previous);
      await edit(turn, at, { key });
      await at.must(
        `swarmd stack values ${env.stack} ${previous.envFile ? '--secret-file app.env' : '--env-file .env'}`,
      );
      // The commit's settings replace what someone had changed by hand.
      deployed(turn, { ...previous, key, replicas: env.head.replicas });
    },
  },
  'add-service': {
    when: ({ head }) => !head.worker,
    play: (turn) => ship(turn, { worker: true, code: turn.fresh() }),
  },
  'remove-service': {
    when: ({ head }) => head.worker,
    play: (turn) => ship(turn, { worker: false }, { flags: turn.dice.pick(['', '--remove-orphans']) }),
  },
  'rename-service': {
    weight: 1,
    // As under Compose, anonymous volumes belong to the service's name.
    when: ({ head }) => head.storage !== 'anonymous',
    play: (turn) =>
      ship(turn, { db: `database${turn.fresh()}` }, { flags: turn.dice.pick(['', '--remove-orphans']) }),
  },
  'rename-volume': {
    weight: 1,
    when: ({ head }) => head.storage === 'named' || head.storage === 'external',
    play: (turn, { head }) =>
      ship(turn, { volume: `rows${turn.fresh()}` }, { mayRefuse: head.storage === 'named' }),
  },
  'mistype-volume': {
    needsCalm: true,
    when: (env) =>
      ['named', 'bind', 'absolute'].includes(env.head.storage) && hasSoleServer(env) && isCurrent(env),
    async play(turn, env) {
      const slip = turn.dice.pick([
        'path',
        'line',
        'tmpfs',
        ...(env.head.storage === 'absolute' ? ['source'] : []),
      ]);
      if (!isFollowed(env) && turn.dice.oneIn(2)) await takeDown(turn);
      await ship(turn, { slip }, { mayRefuse: true });
    },
  },
  'rename-project': {
    weight: 1,
    when: (env) => env.branch === 'main' && !isFollowed(env) && env.head.storage !== 'anonymous',
    async play(turn, env) {
      await takeDown(turn);
      const name = `store${turn.fresh()}`;
      if (await ship(turn, { name }, { mayRefuse: true })) Object.assign(env, { stack: name, backup: null });
    },
  },
  'bad-release': {
    weight: 4,
    needsCalm: true,
    when: (env) => isCurrent(env) && isProject(env),
    async play(turn, env) {
      const defect = turn.dice.pick(defectsOf(env));
      const at = await open(turn);
      await edit(turn, at, { code: turn.fresh(), defect });
      const flags = defect === 'hangs' ? '--timeout 20s' : turn.dice.pick(['', '', '--atomic']);
      const { ok } = await at.try(usualCommand(turn, at, flags)[0]);
      env.origin = null;
      turn.expect('wrong result', !ok, `a release with the defect "${defect}" succeeded`);
      // swarmd can know of the other defects before it stops `web`, which waits for the migration.
      const reached = {
        crashes: ['web', 'worker'],
        hangs: ['web', 'worker'],
        migration: ['worker'],
        build: [],
        processor: [],
      } as const;
      turn.beginTrouble('bad-release', reached[defect]);
    },
  },
  'bad-page': {
    weight: 1,
    needsCalm: true,
    when: (env) => env.head.site === 'conf' && env.release.way === 'node' && isCurrent(env),
    // With the page -1, no version of `web` starts.
    async play(turn, env) {
      const at = await open(turn, turn.model.servers[0]);
      await edit(turn, at, { code: turn.fresh(), page: -1 });
      const { ok, output } = await at.try(upCommand(env, '--atomic'));
      turn.expect('wrong result', !ok, 'a release with a broken page succeeded');
      turn.expect(
        'wrong result',
        output.includes('does not restore /site'),
        'the rollback did not name the page',
      );
      await edit(turn, at, { page: turn.fresh() });
      await deployWith(turn, at, upCommand(env), 'node');
      env.previous = null;
      turn.touch();
      turn.disturb();
    },
  },
  'roll-back-two-releases': {
    weight: 1,
    needsCalm: true,
    when: (env) => isCurrent(env) && isProject(env) && !isFollowed(env),
    async play(turn, env) {
      const [at, { code }] = [await open(turn), env.head];
      for (const bad of [turn.fresh(), turn.fresh()]) {
        await edit(turn, at, { code: bad, defect: 'crashes' });
        const { ok } = await at.try(usualCommand(turn, at, '')[0]);
        turn.expect('wrong result', !ok, 'a release that crashes succeeded');
      }
      if (turn.dice.oneIn(2)) await at.try(`swarmd service rollback ${nameOf(env, 'web')}`);
      const rollback = `swarmd stack rollback --detach=false ${env.stack}`;
      if (env.release.migration) {
        // Both releases have migrated the data, so the team must choose.
        const { ok, output } = await at.try(rollback);
        turn.expect('wrong result', !ok, 'a rollback went back by two migrations without asking');
        await at.must(`${rollback} --to ${/a return to revision (\d+)/.exec(output)?.[1]}`);
      } else await at.must(rollback);
      await edit(turn, at, { code, defect: null });
      Object.assign(env, { origin: null, previous: null });
      turn.touch();
      turn.disturb();
    },
  },
};
