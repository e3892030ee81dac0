/** Mistakes between staging and production, and the way back from them. */
import { edit, open } from '../checkouts.ts';
import { compose, deployWith, upCommand, wayAt } from '../deployments.ts';
import { hasSoleServer, isCurrent, isFollowed, isProject } from '../model.ts';
import { parseFacts } from '../observation.ts';
import type { Acts } from '../turn.ts';
import { WITNESS_IMAGE } from '../world/images.ts';

export const environmentActs: Acts = {
  'forget-the-name': {
    states: ['new', 'serving'],
    needsCalm: true,
    when: (env, { environments: [production] }) =>
      env !== production &&
      production.stack === 'shop' &&
      production.state === 'serving' &&
      isProject(production),
    // The directory has the name of production, which must stay as it is.
    async play(turn) {
      const verb = turn.dice.pick(['up -d', 'down -v', 'restart', 'run --rm -T web witness report']);
      await (await open(turn)).try(`cp .env staging.env; swarmd compose --env-file staging.env ${verb}`);
    },
  },
  'second-project-in-checkout': {
    needsCalm: true,
    when: (env) =>
      env.release.storage === 'bind' &&
      env.release.way === 'node' &&
      env.directory === 'untouched' &&
      hasSoleServer(env) &&
      isCurrent(env),
    async play(turn) {
      const at = await open(turn, turn.model.servers[0]);
      if (turn.container('db').mounts['/data']?.source !== `${at.directory}/pgdata`) return;
      const { output } = await at.try(`swarmd up -p second ${turn.env.release.db}`);
      turn.expect('wrong result', /would be a second server/.test(output), `up said:\n${output}`);
    },
  },
  'down-of-second-file': {
    needsCalm: true,
    when: (env) => isProject(env) && isCurrent(env) && !isFollowed(env) && env.directory === 'untouched',
    // The project's own services and their data must stay as they are.
    async play(turn, env) {
      const at = await open(turn);
      const volumes = env.release.storage === 'named' ? [env.release.volume] : [];
      const tools = {
        services: {
          browse: {
            image: WITNESS_IMAGE,
            command: 'sleep 1000',
            init: true,
            volumes: volumes.map((name) => `${name}:/seen:ro`),
          },
        },
        volumes: Object.fromEntries(volumes.map((name) => [name, {}])),
      };
      await at.sh(`echo '${JSON.stringify(tools)}' >tools.yaml`);
      const withTools = `swarmd compose -p ${env.stack} -f tools.yaml`;
      if (!turn.dice.oneIn(4)) await at.must(`${withTools} up -d`);
      const isByVariable = turn.dice.oneIn(3);
      const naming = isByVariable ? `COMPOSE_FILE=tools.yaml swarmd compose -p ${env.stack}` : withTools;
      await at.must(`${naming} ${turn.dice.pick(['down', 'down -v', 'down -v', 'rm -sfv'])}`);
      const left = await at.must(`swarmd service ls --format '{{.Name}}'`);
      turn.expect(
        'wrong result',
        !left.includes(`${env.stack}_browse`),
        'the service of tools.yaml has stayed',
      );
      await at.sh('rm tools.yaml');
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      env.previous = null;
    },
  },
  'run-while-down': {
    needsCalm: true,
    when: (env) =>
      env.branch === 'main' &&
      env.release.storage === 'named' &&
      isProject(env) &&
      isCurrent(env) &&
      !isFollowed(env),
    // Another environment's password must neither start the database, nor make its volume deletable.
    async play(turn, env) {
      const at = await open(turn);
      await at.must(compose(env, 'down --remove-orphans'));
      env.state = 'down';
      turn.touch();
      await at.sh(`sed 's/^DB_PASSWORD=.*/DB_PASSWORD=other/' .env >staging.env`);
      for (const verb of ['run --rm -T web witness report', 'down -v']) {
        const { ok } = await at.try(compose(env, `--env-file staging.env ${verb}`));
        turn.expect('wrong result', !ok, `"${verb}" accepted another environment's file`);
      }
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
    },
  },
  'roll-back-after-run': {
    weight: 1,
    needsCalm: true,
    when: (env) => env.release.storage === 'named' && isProject(env) && isCurrent(env) && !isFollowed(env),
    // The revision of the run has only what its job needs.
    async play(turn, env) {
      const at = await open(turn);
      await at.must(compose(env, 'down --remove-orphans'));
      env.state = 'down';
      turn.touch();
      const login = env.head.image === 'private' ? ' --with-registry-auth' : '';
      await at.must(compose(env, `run --rm -T${login}${turn.dice.pick(['', ' --no-deps'])} web true`));
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      const { ok, output } = await at.try(`swarmd stack rollback ${env.stack}`);
      turn.expect(
        'wrong result',
        !ok && output.includes('no revision to go back to'),
        'the rollback returned to a run',
      );
    },
  },
  'undo-values': {
    when: (env) => isFollowed(env) && isCurrent(env),
    async play(turn, env) {
      await turn.manager.must(`swarmd stack values ${env.stack} -e DB_PASSWORD=mistyped`);
      await turn.manager.must(`swarmd stack values ${env.stack} --previous-values`);
      env.previous = null;
      turn.touch(['web', 'db']);
    },
  },
  'migrate-before-up': {
    when: (env) => isProject(env) && isCurrent(env) && !isFollowed(env),
    async play(turn, env) {
      const [at, code] = [await open(turn), turn.fresh()];
      await edit(turn, at, { code });
      const seen = parseFacts(await at.must(compose(env, 'run --rm -T --build web witness report')))['code'];
      turn.expect('wrong result', seen === `${code}`, `the migration had version ${seen} instead of ${code}`);
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      env.previous = null;
    },
  },
};
