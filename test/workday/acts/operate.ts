/** The daily verbs of a project. */
import { setTimeout as delay } from 'node:timers/promises';
import { open, writeValues } from '../checkouts.ts';
import { compose, deployed, deployWith, needsName, ship, upCommand, wayAt } from '../deployments.ts';
import { hasSoleServer, isCurrent, isFollowed, isProject } from '../model.ts';
import { containersOf, nameOf, parseFacts } from '../observation.ts';
import { domainOf, factsOf, rolesOf, serviceOf } from '../project.ts';
import { ALERT_WITHIN_MS } from '../promises.ts';
import type { Acts, Turn } from '../turn.ts';
import { WITNESS_IMAGE } from '../world/images.ts';

async function type(turn: Turn, words: string): Promise<string> {
  return await (await open(turn)).must(compose(turn.env, words));
}

function expectRelease(turn: Turn, report: string): void {
  const [seen, wanted] = [parseFacts(report), factsOf(turn.env.release, 'web')];
  for (const name of ['code', 'password', 'key'])
    turn.expect(
      'wrong result',
      seen[name] === wanted[name],
      `the command had ${name} "${seen[name]}" instead of "${wanted[name]}"`,
      name,
    );
}

export const operateActs: Acts = {
  exec: { play: async (turn) => expectRelease(turn, await type(turn, 'exec -T web witness report')) },
  'call-own-address': {
    when: ({ release }) => release.entrance === 'route',
    async play(turn) {
      const url = 'http://router.swarmd.internal/cgi-bin/witness?report';
      const call = `wget -qO- --header 'Host: ${domainOf(turn.env.release)}' '${url}'`;
      expectRelease(turn, await type(turn, `exec -T ${turn.env.release.db} ${call}`));
    },
  },
  run: {
    weight: 4,
    when: (env) => isProject(env) && isCurrent(env),
    async play(turn, env) {
      const at = await open(turn);
      // Once the cluster keeps the values, a laptop needs only those for development.
      if (isFollowed(env) && wayAt(turn, at) === 'laptop' && turn.dice.oneIn(3))
        await writeValues(turn, at, { ...env.head, password: 0 });
      env.previous = null;
      expectRelease(turn, await at.must(compose(env, 'run --rm -T web witness report')));
    },
  },
  logs: {
    async play(turn, { release }) {
      const line = `web ${release.code} has started`;
      turn.expect('wrong result', (await type(turn, 'logs web')).includes(line), `the log lacks "${line}"`);
    },
  },
  'old-logs': {
    when: (env) => isProject(env) && isCurrent(env),
    async play(turn, env) {
      const line = `web ${env.release.code} has started`;
      const count = async (flags: string): Promise<number> =>
        (await type(turn, `logs ${flags} web`)).split('\n').filter((one) => one.endsWith(line)).length;
      const before = await count('--tail all');
      // A slot keeps five tasks, so its first container is removed.
      for (let release = 0; release < 5; release++) await ship(turn, { code: turn.fresh() });
      const [since, found] = [await count('--since 24h'), await count(`--grep '${line}'`)];
      turn.expect(
        'wrong result',
        since >= Math.max(1, before) && found === since,
        `"${line}" was there ${before} times; now --since finds it ${since} times, and --grep ${found} times`,
      );
    },
    weight: 1,
  },
  'follow-logs-over-down': {
    weight: 1,
    needsCalm: true,
    when: (env) => isProject(env) && isCurrent(env) && !isFollowed(env) && env.release.storage === 'named',
    // Silence would say that the new version prints nothing.
    async play(turn, env) {
      const at = await open(turn);
      const followers = [compose(env, 'logs -f web'), `swarmd service logs -f ${nameOf(env, 'web')}`].map(
        (command) => ({ command, file: `~/follower${turn.fresh()}` }),
      );
      const awaitStart = async (): Promise<void> => {
        const line = `web ${env.release.code} has started`;
        for (const { command, file } of followers) {
          const { ok } = await at.try(`timeout 30 sh -c "until grep -q '${line}' ${file}; do sleep 1; done"`);
          turn.expect('wrong result', ok, `"${command}" does not show "${line}"`, command);
        }
      };
      for (const { command, file } of followers)
        await at.sh(`timeout 600 ${command} </dev/null >${file} 2>&1 & echo $! >${file}.pid`);
      await awaitStart();
      await at.must(compose(env, 'down --remove-orphans'));
      env.state = 'down';
      turn.touch();
      await ship(turn, { code: turn.fresh() });
      await awaitStart();
      for (const { command, file } of followers) {
        const { ok, output } = await at.try(`cat ${file}; kill $(cat ${file}.pid)`);
        const isQuiet = ok && !output.includes('no output of task');
        turn.expect(
          'wrong result',
          isQuiet,
          `"${command}" has ended or warned:\n${output}`,
          `${command} warns`,
        );
      }
    },
  },
  'schedule-a-service': {
    weight: 1,
    needsCalm: true,
    when: (env) => isProject(env) && isCurrent(env) && !isFollowed(env) && !env.head.override,
    // A schedule needs a new service. Whether `up` refuses or not, the file in the anonymous volume must stay.
    async play(turn, env) {
      const at = await open(turn);
      const declare = (more = ''): Promise<string> => {
        const spooler = `{image: ${WITNESS_IMAGE}, command: witness worker, volumes: [/spool]${more}}`;
        return at.sh(`echo 'services: {spooler: ${spooler}}' >compose.override.yaml`);
      };
      await declare();
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      await at.must(compose(env, 'exec -T spooler touch /spool/letter'));
      await declare(', deploy: {x-schedule: "0 3 1 1 *"}');
      await at.try(upCommand(env));
      await declare();
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      const { output } = await at.try(compose(env, 'exec -T spooler ls /spool'));
      turn.expect('wrong result', output.includes('letter'), 'the schedule has emptied the anonymous volume');
      await at.sh('rm compose.override.yaml');
      await deployWith(turn, at, upCommand(env, '--remove-orphans'), wayAt(turn, at));
      env.previous = null;
    },
  },
  'await-schedule': {
    when: ({ release }) => release.schedule,
    play: async (turn, env) =>
      (await open(turn)).must(
        `until ${compose(env, 'logs mail')} | grep -w code=${env.release.code}; do sleep 15; done`,
      ),
  },
  'fail-scheduled-run': {
    when: ({ release }) => release.schedule,
    needsCalm: true,
    async play(turn, env) {
      const { manager, stage } = turn;
      const name = `${env.stack}_mail`;
      env.previous = null;
      await manager.must(`swarmd service update --env-add FAILURE=unreachable ${name}`);
      const run = await manager.try(`swarmd service run --replace ${name}`);
      turn.expect('wrong result', !run.ok, `the failed run counts as a success:\n${run.output}`);
      turn.note('nobody looks until the alert comes');
      const isAlert = ({ text, timestamp }: { text: string; timestamp: string }): boolean =>
        text.includes(name) && Date.parse(timestamp) >= turn.startedMs;
      const hasAlert = async (): Promise<boolean> => (await stage.observer.reports()).alerts.some(isAlert);
      const deadlineMs = Date.now() + ALERT_WITHIN_MS;
      while (!(await hasAlert()) && Date.now() < deadlineMs) await delay(5_000);
      turn.expect('no alert', await hasAlert(), 'a scheduled run has failed, but no alert came', 'run');
      const { ok, output } = await manager.try('swarmd status');
      const isReported = output.includes('failed in its last run') && output.includes('error: unreachable');
      turn.expect(
        'no alarm',
        !ok && isReported,
        `a scheduled run has failed, but status says:\n${output}`,
        'run',
      );
      // The next time ends the problem.
      await manager.must(`swarmd service update --env-rm FAILURE ${name}`);
      await manager.must(
        `until swarmd service explain ${name} | grep '^Last run: complete'; do sleep 5; done`,
      );
      turn.disturb();
    },
  },
  cp: {
    async play(turn, { release }) {
      const { CODE: code } = parseFacts(await type(turn, 'cp web:/app/version ~/version; cat ~/version'));
      turn.expect('wrong result', code === `${release.code}`, `the copy has version ${code}`);
    },
  },
  'dry-run': {
    when: (env) => !isFollowed(env),
    play: async (turn, env) => (await open(turn)).must(`DB_PASSWORD=another ${upCommand(env, '--dry-run')}`),
  },
  restart: {
    async play(turn, env) {
      const role = turn.dice.pick(rolesOf(env.release));
      // A service from `stack deploy` gets new containers, which `restart` does only when forced.
      await type(turn, `restart ${isProject(env) ? '' : '--force '}${serviceOf(env.release, role)}`);
      turn.expectRestart(role);
      env.previous = null;
    },
  },
  pause: {
    weight: 1,
    async play(turn, env) {
      await type(turn, 'pause web');
      const paused = containersOf(await turn.stage.observer.containers(), env, 'web');
      turn.expect(
        'wrong result',
        paused.every(({ facts }) => facts === null),
        'web answers although it is paused',
      );
      await type(turn, 'unpause web');
    },
  },
  scale: {
    async play(turn, env) {
      const replicas = (env.release.replicas % 3) + 1;
      await type(turn, `scale web=${replicas}`);
      deployed(turn, { ...env.release, replicas });
    },
  },
  'fail-twice': {
    needsCalm: true,
    when: (env) => isProject(env) && isCurrent(env) && !isFollowed(env) && env.release.entrance === 'port',
    // Whatever the team tries between two bad releases, one rollback must bring the good version back.
    async play(turn, env) {
      const [web, project] = [nameOf(env, 'web'), `swarmd compose -p ${env.stack}`];
      const attempt = turn.dice.pick([
        `${project} restart web`,
        `${project} stop web; ${project} start web`,
        `swarmd service scale ${web}=0; swarmd service scale ${web}=${env.release.replicas}`,
      ]);
      for (const command of [
        `swarmd service update --args false ${web}`,
        attempt,
        `swarmd service update --args 'sh -c false' ${web}`,
      ])
        await turn.manager.try(command);
      await turn.manager.must(`swarmd service rollback ${web}`);
      env.previous = null;
      turn.touch(['web']);
      turn.disturb();
    },
  },
  'scale-database': {
    weight: 1,
    when: hasSoleServer,
    play: async (turn, env) => (await open(turn)).try(compose(env, `scale ${env.release.db}=2`)),
  },
  'up-while-paused': {
    weight: 1,
    when: (env) => isProject(env) && isCurrent(env) && !isFollowed(env),
    async play(turn, env) {
      const at = await open(turn);
      await at.must(compose(env, 'pause web'));
      if (!(await deployWith(turn, at, upCommand(env), wayAt(turn, at), true)))
        await at.must(compose(env, 'unpause web'));
    },
  },
  'stop-against-up': {
    weight: 1,
    when: (env) => isProject(env) && isCurrent(env) && !isFollowed(env) && env.release.stopSeconds > 2,
    async play(turn, env) {
      const at = await open(turn);
      await at.try(`${compose(env, `stop ${env.release.db}`)} & sleep 2; ${upCommand(env)}; wait`);
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      turn.touch(['db']);
    },
  },
  stop: {
    when: (env) => isProject(env) && isCurrent(env),
    async play(turn, env) {
      const services = rolesOf(env.release).map((role) => serviceOf(env.release, role));
      await type(turn, `${turn.dice.pick(['stop', 'stop', 'kill'])} ${services.join(' ')}`);
      Object.assign(env, { state: 'stopped', previous: null });
      turn.touch();
    },
  },
  start: {
    isBasic: true,
    weight: 8,
    states: ['stopped'],
    async play(turn, env) {
      await type(turn, 'start');
      env.state = 'serving';
    },
  },
  down: {
    states: ['serving', 'stopped'],
    async play(turn, env) {
      const deletes = turn.dice.oneIn(4);
      const at = await open(turn);
      // A followed stack may keep values that no checkout has.
      const isNamed = deletes && env.branch === 'main' && (env.kept !== null || needsName(env, at));
      await at.must(
        compose(env, `${isNamed ? `-p ${env.stack} ` : ''}down --remove-orphans${deletes ? ' -v' : ''}`),
      );
      Object.assign(env, { state: 'down', previous: null });
      env.orphans.clear();
      turn.touch();
      const { storage, volume } = env.release;
      for (const server of deletes && storage === 'named' ? turn.model.servers : []) {
        const name = `${env.stack}_${volume}`;
        if (!(await turn.on(server).sh('docker volume ls -q')).split('\n').includes(name)) continue;
        // Compose may have made its own copy on the first server, which the stack never used.
        const rows = await turn
          .on(server)
          .sh(`cat "$(docker volume inspect -f '{{.Mountpoint}}' ${name})/rows" 2>/dev/null || true`);
        const isOfCompose = env.acts.includes('compose-up') && server === turn.model.servers[0];
        turn.expect('wrong result', isOfCompose && rows.trim() === '', `${server} still has the volume`);
      }
      // A `device` keeps its files, but the next volume is in the present checkout, as under Compose.
      const isLeftBehind = storage === 'device' && env.directory === 'moved';
      if (storage === 'anonymous' || (deletes && (storage === 'named' || isLeftBehind)))
        Object.assign(env, { rows: [], backup: null });
    },
  },
};
