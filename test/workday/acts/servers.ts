/** Servers come, go and restart. */
import assert from 'node:assert/strict';
import { edit, open } from '../checkouts.ts';
import { compose, deployed, deployWith, usualCommand, volumeOf } from '../deployments.ts';
import { type Environment, isFollowed, LAPTOPS, type Model, type TroubleKind } from '../model.ts';
import { containersOf, nameOf } from '../observation.ts';
import { ROLES } from '../project.ts';
import type { Acts, Turn } from '../turn.ts';
import { CHAT, powerOff, powerOn } from '../world/world.ts';

/** Installs swarmd, by default on a spare machine. Returns the machine's name. */
export async function install(turn: Turn, server = turn.model.spares.shift()): Promise<string> {
  assert.ok(server !== undefined, 'no machine is left');
  turn.note(`${server} gets Docker and swarmd`);
  await powerOn(turn.stage.scene.on(server), turn.stage.scene);
  return server;
}

export async function pointLaptops(turn: Turn): Promise<void> {
  const [server] = turn.model.servers;
  for (const laptop of LAPTOPS)
    await turn
      .on(laptop)
      .must(`swarmd context create ${server} --host ssh://root@${server}; swarmd context use ${server}`);
}

async function join(turn: Turn, role: 'manager' | 'worker'): Promise<void> {
  const { servers, managers } = turn.model;
  const server = await install(turn);
  await turn
    .on(server)
    .must(`swarmd join --token $(ssh ${servers[0]} swarmd join-token -q ${role}) ${servers[0]}:2377`);
  servers.push(server);
  if (role === 'manager') managers.add(server);
}

/** Creates a cluster of three managers, or of one manager and one worker. */
export async function createCluster(turn: Turn, managers: number): Promise<void> {
  await install(turn, turn.manager.machine);
  await turn.manager.must(`swarmd init; swarmd webhook create chat ${CHAT}`);
  for (const role of managers === 3 ? (['manager', 'manager'] as const) : (['worker'] as const))
    await join(turn, role);
  await pointLaptops(turn);
}

function hasOtherServers(_: Environment, { servers }: Model): boolean {
  return servers.length > 1;
}

function touchServer(turn: Turn, name: string): void {
  for (const { server, service } of turn.before) if (server === name) turn.touched.add(service);
}

/** Services with data on the server may wait for it, and so may the services that depend on them. The others must move. */
function beginAbsence(turn: Turn, kind: TroubleKind, server: string): void {
  const { model, before, startedMs: sinceMs } = turn;
  const there = before.filter((one) => one.server === server);
  const services = model.environments.flatMap((env) =>
    (['db', 'web'] as const)
      .flatMap((role) => containersOf(there, env, role))
      .filter(
        ({ mounts }) =>
          '/site' in mounts || '/storage' in mounts || containersOf(there, env, 'db').length > 0,
      )
      .map(({ service }) => service),
  );
  const displaced = there.map(({ service }) => service);
  model.trouble = { kind, server, services, displaced, environments: model.environments, sinceMs };
  touchServer(turn, server);
  turn.allowTime();
}

/** What `status` says once the managers have given up on a server. */
export async function statusWhenDown({ manager }: Turn, server: string): Promise<string> {
  await manager.sh(
    `for _ in $(seq 60); do swarmd node ls | grep -qE ' ${server} .*Down' && break; sleep 2; done`,
  );
  return (await manager.try('swarmd status')).output;
}

/** Waits until the managers have decided between the tasks of a returned server and their stand-ins. */
export async function awaitReturn({ manager }: Turn, server: string): Promise<void> {
  const isReady = `swarmd node ls 2>/dev/null | grep -qE ' ${server} .*Ready'`;
  const isUndecided = `swarmd node ps ${server} | grep -qE 'Shutdown +(Running|Unreachable)'`;
  await manager.sh(`for _ in $(seq 40); do ${isReady} && ! ${isUndecided} && break; sleep 2; done`);
}

export const serverActs: Acts = {
  join: {
    weight: 1,
    when: (_, { servers, spares }) => servers.length < 3 && spares.length > 0,
    play: (turn) => join(turn, 'worker'),
  },
  leave: {
    weight: 1,
    needsCalm: true,
    when: (env, model) => hasOtherServers(env, model) && !model.managers.has(model.servers.at(-1) ?? ''),
    async play(turn) {
      const server = turn.model.servers.pop() ?? '';
      await turn.manager.must(`swarmd node update --availability drain --move-volumes --wait ${server}`);
      await turn.on(server).must('swarmd leave');
      await turn.manager.must(`swarmd node rm ${server}`);
      touchServer(turn, server);
      turn.allowTime();
    },
  },
  move: {
    needsCalm: true,
    when: (env, model) =>
      hasOtherServers(env, model) && !['absolute', 'device'].includes(env.release.storage),
    async play(turn) {
      const others = turn.model.servers.filter((name) => name !== turn.container('db').server);
      const target = turn.dice.pick(others);
      await turn.manager.must(`swarmd volume move ${volumeOf(turn)} ${target}`);
      turn.expectOf('db', ({ server }) => server === target, `the database is not on ${target}`);
      turn.touch(['db']);
    },
  },
  drain: {
    needsCalm: true,
    when: hasOtherServers,
    async play(turn) {
      const server = turn.dice.pick(turn.model.servers);
      await turn.manager.must(`swarmd node update --availability drain --wait ${server}`);
      beginAbsence(turn, 'drained', server);
      for (const role of ROLES)
        turn.expectOf(role, (one) => one.server !== server, `${role} still runs on ${server}`);
    },
  },
  'drain-after-failures': {
    needsCalm: true,
    when: (env, model) => hasOtherServers(env, model) && env.release.entrance === 'port' && !isFollowed(env),
    // The replica that two failed updates have spared must outlast a drain, and one rollback must repair the other.
    async play(turn, env) {
      const [{ manager, stage }, web] = [turn, nameOf(env, 'web')];
      const serving = async () =>
        containersOf(await stage.observer.containers(), env, 'web').filter(({ facts }) => facts !== null);
      await manager.must(`swarmd service scale ${web}=2`);
      deployed(turn, { ...env.release, replicas: 2 });
      for (const command of ['false', 'sh -c false'])
        await manager.try(`swarmd service update --args '${command}' ${web}`);
      const server = (await serving()).at(0)?.server;
      const mayMove = turn.model.environments.every(
        ({ release }) =>
          !['absolute', 'device'].includes(release.storage) && (release.site ?? release.logs) === null,
      );
      if (server !== undefined && mayMove) {
        await manager.must(
          `swarmd node update --availability drain --move-volumes --wait ${server}; sleep 15`,
        );
        turn.expect(
          'wrong result',
          (await serving()).length > 0,
          'the drain has ended the last replica that worked',
        );
        await manager.must(`swarmd node update --availability active ${server}`);
        touchServer(turn, server);
      }
      await manager.must(`swarmd service rollback ${web}`);
      env.previous = null;
      turn.touch(['web']);
      turn.disturb();
      turn.allowTime();
    },
  },
  reboot: {
    needsCalm: true,
    when: hasOtherServers,
    async play(turn) {
      const { scene } = turn.stage;
      const server = turn.dice.pick(turn.model.servers);
      turn.note(`${server} reboots`);
      await powerOff(scene.on(server));
      await powerOn(scene.on(server), scene);
      await awaitReturn(turn, server);
      touchServer(turn, server);
      turn.disturb();
    },
  },
  'deploy-without-first-server': {
    needsCalm: true,
    when: (env, { servers, managers }) =>
      servers.filter((name) => managers.has(name)).length >= 3 &&
      ['node', 'laptop'].includes(env.release.way) &&
      env.head.storage !== 'device',
    async play(turn, env) {
      const { scene } = turn.stage;
      const { servers } = turn.model;
      // A deployment would wait for a server that has data.
      const first = servers.find((name) =>
        turn.before.every(({ server, mounts }) => server !== name || Object.keys(mounts).length === 0),
      );
      if (first === undefined) return;
      const at = await open(turn, turn.dice.pick(LAPTOPS));
      const hosts = [...new Set([first, ...servers])].map((name) => `--host ssh://root@${name}`);
      await at.must(`swarmd context create managers ${hosts.join(' ')}; swarmd context use managers`);
      turn.note(`${first} is switched off`);
      await powerOff(scene.on(first));
      await at.must(compose(env, 'ps'));
      await edit(turn, at, { code: turn.fresh() });
      await deployWith(turn, at, ...usualCommand(turn, at));
      turn.note(`${first} is switched on`);
      await powerOn(scene.on(first), scene);
      await awaitReturn(turn, first);
      await at.must(`swarmd context use ${servers[0]}; swarmd context rm managers`);
      touchServer(turn, first);
      turn.disturb();
    },
  },
  'restart-daemon': {
    weight: 1,
    needsCalm: true,
    when: hasOtherServers,
    play: (turn) => turn.on(turn.dice.pick(turn.model.servers)).must('systemctl restart swarmd'),
  },
  'kill-daemon': {
    weight: 1,
    needsCalm: true,
    when: hasOtherServers,
    async play(turn, env) {
      const server = turn.dice.pick(turn.model.servers.slice(1));
      await turn.on(server).sh('kill -KILL $(systemctl show -p MainPID swarmd | cut -d= -f2)');
      const output = await statusWhenDown(turn, server);
      const isCalledDown = new RegExp(`^Broken: services? .*${nameOf(env, 'db')}`, 'm').test(output);
      turn.expect('false alarm', !isCalledDown, `the database still runs, but status says:\n${output}`);
      await turn.on(server).must('systemctl start swarmd');
      await awaitReturn(turn, server);
      touchServer(turn, server);
      turn.disturb();
    },
  },
  'power-off': {
    weight: 1,
    needsCalm: true,
    when: hasOtherServers,
    async play(turn) {
      const server = turn.dice.pick(turn.model.servers.slice(1));
      turn.note(`${server} is switched off`);
      await powerOff(turn.stage.scene.on(server));
      beginAbsence(turn, 'server-off', server);
    },
  },
};
