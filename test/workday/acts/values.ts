/** Commands that lack the stack's values, or have others. Each must be refused, and change nothing. */
import { open } from '../checkouts.ts';
import { compose, deployWith, upCommand, wayAt } from '../deployments.ts';
import { ignoredFiles } from '../files.ts';
import { type Environment, isCurrent, isFollowed, isProject } from '../model.ts';
import type { Acts, Terminal, Turn } from '../turn.ts';
import { WITNESS_IMAGE } from '../world/images.ts';
import { REPOSITORY } from '../world/world.ts';

const REPORT = '--rm -T web witness report';
const OTHER_PASSWORD = `sed 's/^DB_PASSWORD=.*/DB_PASSWORD=other/'`;

/** Staging's commands have `-p`, which allows all this. */
function isProduction(env: Environment): boolean {
  return env.branch === 'main' && env.release.storage === 'named' && isProject(env) && isCurrent(env);
}

function isByHand(env: Environment): boolean {
  return isProduction(env) && !isFollowed(env);
}

async function refused(turn: Turn, at: Terminal, command: string, name = 'DB_PASSWORD'): Promise<void> {
  const { ok, output } = await at.try(command);
  turn.expect('wrong result', !ok && output.includes(name), `"${command}" ignored the password`);
}

async function takeDown(turn: Turn, at: Terminal): Promise<void> {
  await at.must(compose(turn.env, 'down --remove-orphans'));
  turn.env.state = 'down';
  turn.touch();
}

/** A second clone of production's branch on the same machine, with its own password. */
async function secondClone(turn: Turn, at: Terminal): Promise<Terminal> {
  const path = `/srv/trial${turn.fresh()}/shop`;
  await at.sh(`git clone -q -b ${turn.env.branch} ${REPOSITORY} ${path}`);
  const ignored = Object.keys(ignoredFiles(turn.env.head)).join(' ');
  await at.sh(`cp --parents ${ignored} ${path}; ${OTHER_PASSWORD} -i ${path}/.env`);
  return turn.on(at.machine, path);
}

export const valueActs: Acts = {
  'up-in-second-clone': {
    weight: 1,
    needsCalm: true,
    when: isByHand,
    async play(turn, env) {
      const at = await open(turn);
      const other = await secondClone(turn, at);
      await refused(turn, other, upCommand(env));
      await takeDown(turn, at);
      await refused(turn, other, upCommand(env));
      await refused(turn, other, compose(env, `run --rm -T ${env.head.db} witness report`));
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
    },
  },
  'delete-in-second-clone': {
    weight: 1,
    needsCalm: true,
    when: isProduction,
    play: async (turn, env) =>
      refused(turn, await secondClone(turn, await open(turn)), compose(env, 'down -v')),
  },
  'follow-in-second-clone': {
    weight: 1,
    needsCalm: true,
    when: (env) => isProduction(env) && isFollowed(env),
    async play(turn, env) {
      const other = await secondClone(turn, await open(turn));
      await refused(turn, other, upCommand(env, `--follow ${REPOSITORY} --branch main --env-file .env`));
    },
  },
  'forget-the-shell': {
    weight: 1,
    needsCalm: true,
    when: isByHand,
    async play(turn, env) {
      const at = await open(turn);
      // With -p, the stack forgets that the password was in `.env`.
      await at.sh('grep DB_PASSWORD .env >shell.env; sed -i /DB_PASSWORD/d .env');
      await deployWith(
        turn,
        at,
        `env $(cat shell.env) ${upCommand(env, `-p ${env.stack}`)}`,
        wayAt(turn, at),
      );
      await refused(turn, at, upCommand(env));
      await refused(turn, at, compose(env, `run ${REPORT}`));
      await at.sh('cat shell.env >>.env');
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
    },
  },
  'up-after-following': {
    needsCalm: true,
    when: (env) => isProduction(env) && isFollowed(env),
    async play(turn, env) {
      const at = await open(turn);
      await takeDown(turn, at);
      await at.sh(`cp .env kept.env; ${OTHER_PASSWORD} -i .env`);
      await refused(turn, at, upCommand(env));
      await refused(turn, at, compose(env, `run ${REPORT}`));
      await at.sh('mv kept.env .env');
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
    },
  },
  'run-in-half-a-stack': {
    weight: 1,
    needsCalm: true,
    when: isByHand,
    async play(turn, env) {
      const at = await open(turn);
      const colleague = await open(turn, at.machine === 'laptop1' ? 'laptop2' : 'laptop1');
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      await takeDown(turn, at);
      await at.must(upCommand(env, '--no-deps --no-start web'));
      await colleague.sh(`cp .env kept.env; ${OTHER_PASSWORD} -i .env`);
      await refused(turn, colleague, compose(env, `run --build ${REPORT}`));
      await colleague.sh('mv kept.env .env');
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
    },
  },
  'secret-in-second-copy': {
    weight: 1,
    needsCalm: true,
    when: (env) => env.branch === 'main',
    // Someone tries a tool for a moment. Only a secret has its password, and no node has reported its volume yet.
    async play(turn) {
      const { manager } = turn;
      const name = `wiki${turn.fresh()}`;
      const db = `{image: ${WITNESS_IMAGE}, command: witness worker, secrets: [root], volumes: [pages:/data]}`;
      const file = `{services: {db: ${db}}, secrets: {root: {file: root.txt}}, volumes: {pages: {}}}`;
      const copy = async (owner: string): Promise<Terminal> => {
        const path = `/srv/${owner}/${name}`;
        await manager.sh(
          `mkdir -p ${path}; cd ${path}; echo '${file}' >compose.yaml; echo of-${owner} >root.txt`,
        );
        return turn.on(manager.machine, path);
      };
      const [first, second] = [await copy('ann'), await copy('bob')];
      await first.must('swarmd up; swarmd compose down');
      await refused(turn, second, 'swarmd up', 'root');
      await first.must('swarmd up; swarmd compose down -v');
    },
  },
  'password-in-command': {
    weight: 1,
    needsCalm: true,
    when: (env) => isByHand(env) && !env.head.override,
    async play(turn, env) {
      const at = await open(turn);
      const cache = `{image: ${WITNESS_IMAGE}, command: [witness, worker, "\${CACHE_PASSWORD}"], deploy: {replicas: 0}}`;
      await at.sh(`echo 'services: {cache: ${cache}}' >compose.override.yaml`);
      await at.sh('(cat .env; echo CACHE_PASSWORD=other) >staging.env; echo CACHE_PASSWORD=live >>.env');
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      await refused(turn, at, upCommand(env, '--env-file staging.env'), 'CACHE_PASSWORD');
      await at.sh('rm compose.override.yaml; sed -i /CACHE_PASSWORD/d .env');
      await deployWith(turn, at, upCommand(env, '--remove-orphans'), wayAt(turn, at));
    },
  },
};
