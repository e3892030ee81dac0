/** What the team does while something is wrong. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { open } from '../checkouts.ts';
import { ship, upCommand, volumeOf } from '../deployments.ts';
import { isFollowed, isProject, type Trouble, type TroubleKind } from '../model.ts';
import { containersOf, firstRemedy, missingRows, nameOf } from '../observation.ts';
import type { Acts, Turn } from '../turn.ts';
import { powerOff, powerOn } from '../world/world.ts';
import { awaitReturn, statusWhenDown } from './servers.ts';

/** A service of Swarm waits five minutes for the node that has its volume. */
const EMPTY_START_MS = 330_000;

/** What someone does who knows the cause. */
const REPAIRS: Record<TroubleKind, (turn: Turn, trouble: Trouble) => Promise<unknown>> = {
  'bad-release': (turn) => ship(turn, { code: turn.fresh(), defect: null }),
  'sick-database': (turn) => turn.manager.must(`swarmd exec ${nameOf(turn.env, 'db')} rm -f /tmp/sick`),
  paused: (turn, { server }) => turn.on(server).sh('docker ps -qf status=paused | xargs -r docker unpause'),
  drained: (turn, { server }) => turn.manager.must(`swarmd node update --availability active ${server}`),
  'deleted-data': async (turn) => {
    if (turn.env.backup === null) turn.model.isOver = true;
    else await turn.manager.must(`swarmd volume restore ${volumeOf(turn)}`);
  },
  'server-off': async (turn, { server, displaced = [] }) => {
    for (const service of displaced) turn.touched.add(service);
    turn.note(`${server} is switched on`);
    await powerOn(turn.stage.scene.on(server), turn.stage.scene);
    await awaitReturn(turn, server);
  },
};

function current({ model }: Turn): Trouble {
  return model.trouble ?? assert.fail('nothing is wrong');
}

function end(turn: Turn): void {
  if (current(turn).kind === 'deleted-data') turn.env.rows = [...(turn.env.backup?.rows ?? [])];
  turn.endTrouble();
}

async function repair(turn: Turn): Promise<void> {
  const trouble = current(turn);
  await REPAIRS[trouble.kind](turn, trouble);
  end(turn);
}

export const troubleActs: Acts = {
  repair: { isBasic: true, weight: 8, states: ['troubled'], play: repair },
  'follow-advice': {
    isBasic: true,
    weight: 16,
    states: ['troubled'],
    async play(turn, env) {
      const { kind } = current(turn);
      const { ok, output } = await turn.manager.try('swarmd status');
      // `Else` lines are for a server that is lost, and the findings after the first are about something else.
      const findings = output.split('\n\n').slice(1);
      const about = ok ? findings.find((one) => one.includes(' is drained')) : findings[0];
      const finding = about?.replace(/^ +Else:.*$/gm, '') ?? '';
      // A drain is work in progress, which has its remedy although nothing is wrong.
      const remedy = ok && kind !== 'drained' ? undefined : firstRemedy(finding);
      const isUpToSwarmd =
        kind === 'drained' || kind === 'paused' || (kind === 'deleted-data' && env.backup !== null);
      if (!ok && isUpToSwarmd)
        turn.expect('no remedy', remedy !== undefined, `status names no command:\n${finding}`, kind);
      if (remedy === undefined) return await repair(turn);
      turn.remedy = remedy;
      await turn.manager.must(remedy);
      // No command repairs the code or the hardware. There the advice must only do no harm.
      if (isUpToSwarmd) end(turn);
      else await repair(turn);
    },
  },
  'reboot-while-drained': {
    weight: 8,
    states: ['troubled'],
    // A service of Swarm does not wait that long.
    when: (_, { trouble, servers, environments }) =>
      trouble?.kind === 'drained' &&
      trouble.server !== servers[0] &&
      environments.every(({ release }) => release.way !== 'stack'),
    async play(turn) {
      const { scene } = turn.stage;
      const { server } = current(turn);
      turn.note(`${server} reboots`);
      await powerOff(scene.on(server));
      const output = await statusWhenDown(turn, server);
      turn.expect('no remedy', output.includes(`${server} is drained`), `status omits the drain:\n${output}`);
      turn.expect('bad remedy', !/volume (abandon|restore)/.test(output), `status gives up data:\n${output}`);
      await powerOn(scene.on(server), scene);
    },
  },
  'scale-after-failure': {
    weight: 6,
    states: ['troubled'],
    when: ({ head }) => head.defect === 'crashes',
    async play(turn, env) {
      const { observer } = turn.stage;
      if (!(await observer.order(env))) return;
      await turn.manager.try(`swarmd compose -p ${env.stack} scale web=${env.release.replicas + 1}`);
      turn.expect(
        'not serving',
        await observer.order(env),
        'the old version served until the service was scaled',
      );
    },
  },
  'stop-after-failure': {
    weight: 10,
    states: ['troubled'],
    when: ({ head }, { trouble }) => trouble?.kind === 'bad-release' && head.defect === 'migration',
    async play(turn, env) {
      await turn.manager.must(`swarmd compose -p ${env.stack} stop web`);
      // These run the migration again, and fail with it.
      if (!isFollowed(env) && turn.dice.oneIn(2)) await (await open(turn)).try(upCommand(env));
      await turn.manager.try(`swarmd compose -p ${env.stack} start web`);
      turn.touch(['web']);
      turn.disturb();
    },
  },
  'leave-with-data': {
    weight: 4,
    states: ['troubled'],
    when: (env, { trouble, managers }) =>
      trouble?.kind === 'drained' &&
      !managers.has(trouble.server) &&
      env.state === 'serving' &&
      isProject(env) &&
      trouble.services.includes(nameOf(env, 'db')),
    async play(turn, env) {
      const { server } = current(turn);
      if (containersOf(turn.before, env, 'db').length > 0) return;
      await turn.on(server).must('swarmd leave');
      const output = await statusWhenDown(turn, server);
      turn.expect('no alarm', /^Broken: /m.test(output), `the data has left, but status says:\n${output}`);
      const remedy = firstRemedy(output) ?? '';
      turn.expect('bad remedy', !remedy.includes('abandon'), `status gives up data:\n${output}`);
      turn.model.isOver = true;
    },
  },
  'wait-for-alert': {
    weight: 12,
    states: ['troubled'],
    when: (_, { trouble }) => trouble?.kind !== 'drained' && !trouble?.isAlertDue,
    async play(turn) {
      turn.note('nobody looks for three minutes');
      current(turn).isAlertDue = true;
    },
  },
  'forget-the-server': {
    weight: 6,
    states: ['troubled'],
    when: ({ release, state }, { trouble }) =>
      state === 'serving' && release.way === 'stack' && trouble?.kind === 'drained',
    // Swarm's rules allow an empty start elsewhere. The old data must stay, and `status` must fail until someone decides.
    async play(turn, env) {
      if (containersOf(turn.before, env, 'db').length > 0) return;
      const { server, sinceMs } = current(turn);
      const rows = [...env.rows];
      turn.note('six minutes pass');
      await delay(Math.max(0, sinceMs + EMPTY_START_MS - Date.now()));
      const { output } = await turn
        .on(server)
        .try(`cat $(docker volume inspect -f '{{.Mountpoint}}' ${volumeOf(turn)})/rows`);
      turn.expect(
        'lost rows',
        missingRows(rows, output).length === 0,
        `the old volume on ${server} has lost rows`,
      );
      const status = await turn.manager.try('swarmd status');
      turn.expect(
        'no alarm',
        !status.ok,
        `the database is without its data, but status says:\n${status.output}`,
        'empty start',
      );
      turn.model.isOver = true;
    },
  },
};
