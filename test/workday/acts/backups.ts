/** Backups, restores, and the recovery from the loss of every server. */
import assert from 'node:assert/strict';
import { startSftp } from '../../support/backup-servers.ts';
import { edit, open } from '../checkouts.ts';
import { deployed, deployWith, upCommand, volumeOf, wayAt } from '../deployments.ts';
import { type Backup, type Environment, isCurrent, isFollowed, isProject } from '../model.ts';
import { firstRemedy, missingRows, nameOf } from '../observation.ts';
import { ROLES } from '../project.ts';
import type { Acts, Turn } from '../turn.ts';
import { printRows } from '../world/stored-rows.ts';
import { NETWORK_DRIVE, OUTSIDE_PORTS } from '../world/world.ts';
import { install, pointLaptops } from './servers.ts';

async function createTarget(turn: Turn): Promise<void> {
  const { model, stage, manager } = turn;
  model.target = turn.dice.oneIn(10) ? 'rate-limited-sftp' : turn.dice.pick(['drive', 'drive', 'sftp']);
  let place = NETWORK_DRIVE;
  if (model.target !== 'drive') {
    const { url, credentials } = await startSftp(stage.scene.bed.router);
    const lines = Object.entries(credentials).map((pair) => pair.join('='));
    await stage.scene.on(manager.machine).write('~/sftp.env', lines.join(''));
    await manager.must('swarmd secret create sftp sftp.env');
    place = `${url} --credentials sftp`;
  }
  await manager.must(`swarmd backup-target create --default offsite ${place}`);
  if (model.target !== 'rate-limited-sftp') return;
  turn.note('the backup server gets the rule of "ufw limit ssh"');
  const rule = `iptables -A INPUT -p tcp --dport ${OUTSIDE_PORTS['backup server']} -m conntrack --ctstate NEW -m recent`;
  await stage.scene.bed.router.run([
    'sh',
    '-ec',
    `${rule} --set; ${rule} --update --seconds 30 --hitcount 6 -j REJECT`,
  ]);
}

/** A stack's backup leaves out host paths. */
function canBeBackedUp({ release }: Environment): boolean {
  return release.storage !== 'absolute';
}

export async function backUp(turn: Turn): Promise<void> {
  const { env, manager } = turn;
  if (turn.model.target === null) await createTarget(turn);
  const rows = [...env.rows];
  const advice = firstRemedy(await manager.must(`swarmd stack backup ${env.stack}`)) ?? null;
  turn.expect('no remedy', advice !== null, 'the backup does not say how to restore it');
  const fetch =
    env.release.database === 'postgres'
      ? `rm -rf pgdata; swarmd volume cp ${volumeOf(turn)}:/ pgdata; cd pgdata`
      : `rm -f rows; swarmd volume cp ${volumeOf(turn)}:rows .`;
  const { output } = await manager.try(`${fetch}; ${printRows(env.release, '.')}`);
  const lost = missingRows(rows, output).length;
  turn.expect(
    'incomplete backup',
    lost === 0,
    `the backup lacks ${lost} of ${rows.length} rows: ${output.slice(0, 300)}`,
  );
  env.backup = { release: env.release, rows, advice };
}

function expectReplacedData(turn: Turn): void {
  const newest = turn.env.rows.slice(-1);
  turn.expectOf(
    'db',
    ({ facts }) => missingRows(newest, facts?.['rows'] ?? '').length > 0,
    'the restore has not replaced the data',
  );
}

function backupOf({ backup }: Environment): Backup {
  return backup ?? assert.fail('there is no backup');
}

/** False if only the data was restored: the backup's revision cannot run once the database's directory has moved. */
async function restoreStack(turn: Turn, command: string): Promise<boolean> {
  if (turn.env.directory !== 'moved') {
    await turn.manager.must(command);
    return true;
  }
  const { ok, output } = await turn.manager.try(command);
  if (ok) return true;
  turn.remedy = firstRemedy(output) ?? command;
  await turn.manager.must(turn.remedy);
  return false;
}

export const backupActs: Acts = {
  backup: { isBasic: true, weight: 3, when: canBeBackedUp, play: backUp },
  'restore-stack': {
    weight: 4,
    // A restore neither starts nor ends the following of a repository.
    when: ({ backup, release }) => backup?.release.way === release.way,
    async play(turn, env) {
      const { release, advice } = backupOf(env);
      expectReplacedData(turn);
      if (turn.dice.oneIn(2)) turn.remedy = advice;
      const command = turn.remedy ?? `swarmd stack restore ${env.stack}`;
      const hasRevision = await restoreStack(turn, command);
      turn.touch();
      if (hasRevision) deployed(turn, release);
      const [server] = turn.model.servers;
      const checkout = env.checkouts.get(server);
      // The backup has the whole directory, so git's files in it have gone back too.
      if (release.way === 'node' && release.site !== null && checkout?.version.site === release.site)
        await turn.on(server, checkout.path).sh(`git checkout -q -- ${release.site}`);
      Object.assign(env, { rows: [...backupOf(env).rows], previous: null });
    },
  },
  'restore-volume': {
    weight: 3,
    when: ({ backup }) => backup !== null,
    async play(turn, env) {
      expectReplacedData(turn);
      await turn.manager.must(`swarmd volume restore ${volumeOf(turn)}`);
      env.rows = [...backupOf(env).rows];
      turn.touch(['db']);
    },
  },
  'restore-cold-backup': {
    needsCalm: true,
    when: (env) =>
      canBeBackedUp(env) && env.directory !== 'moved' && isProject(env) && isCurrent(env) && !isFollowed(env),
    // The team stops the project only for the backup.
    async play(turn, env) {
      const project = `swarmd compose -p ${env.stack}`;
      await turn.manager.must(`${project} stop`);
      await backUp(turn);
      await turn.manager.must(`${project} start`);
      await turn.manager.must(`swarmd stack restore ${env.stack}`);
      Object.assign(env, { rows: [...backupOf(env).rows], previous: null });
      turn.touch();
    },
  },
  'restore-after-scaling-to-0': {
    weight: 1,
    needsCalm: true,
    when: (env) =>
      canBeBackedUp(env) && env.directory !== 'moved' && isProject(env) && isCurrent(env) && !isFollowed(env),
    // The project is removed, so only the backup knows that the database had a replica.
    async play(turn, env) {
      await turn.manager.must(`swarmd service scale ${nameOf(env, 'db')}=0`);
      await backUp(turn);
      await turn.manager.must(`swarmd stack rm ${env.stack}`);
      await turn.manager.must(`swarmd stack restore ${env.stack}`);
      Object.assign(env, { rows: [...backupOf(env).rows], previous: null });
      turn.touch();
    },
  },
  'restore-after-bad-release': {
    weight: 1,
    needsCalm: true,
    when: (env) =>
      canBeBackedUp(env) &&
      env.directory !== 'moved' &&
      isProject(env) &&
      isCurrent(env) &&
      !isFollowed(env) &&
      env.release.site === null &&
      // A single replica has nothing left that serves.
      !env.release.worker &&
      env.release.replicas > 1,
    // The backup is taken while the update is paused, and must bring back the version that still serves.
    async play(turn, env) {
      const [at, { code }] = [await open(turn), env.head];
      await edit(turn, at, { code: turn.fresh(), defect: 'crashes' });
      turn.expect('wrong result', !(await at.try(upCommand(env))).ok, 'a release that crashes succeeded');
      await backUp(turn);
      await turn.manager.must(`swarmd stack restore ${env.stack}`);
      await edit(turn, at, { code, defect: null });
      // What did not fail has the new version.
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      Object.assign(env, { rows: [...backupOf(env).rows], backup: null, previous: null });
      turn.touch();
      turn.disturb();
    },
  },
  'restore-after-reset': {
    needsCalm: true,
    when: (env) => env.release.storage === 'named' && isProject(env) && isCurrent(env) && !isFollowed(env),
    // The new, empty volume gets a backup of its own before the team notices its mistake.
    async play(turn, env) {
      await backUp(turn);
      const [at, volume] = [await open(turn), volumeOf(turn)];
      await at.must(`swarmd compose -p ${env.stack} down --remove-orphans -v`);
      env.state = 'down';
      turn.touch();
      const count = `swarmd volume backups ${volume} | wc -l`;
      const before = Number(await turn.manager.must(count));
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      await turn.manager.sh(`until [ $(${count}) -gt ${before} ]; do sleep 3; done`);
      const restore = `swarmd volume restore ${volume}`;
      const { ok, output } = await turn.manager.try(restore);
      turn.remedy = ok ? null : (firstRemedy(output) ?? restore);
      if (turn.remedy !== null) await turn.manager.must(turn.remedy);
      Object.assign(env, { rows: [...backupOf(env).rows], backup: null });
    },
  },
  recover: {
    needsCalm: true,
    when: (_, { environments, target, spares }) =>
      target === 'drive' &&
      spares.length > 0 &&
      environments.every(
        ({ state, backup, release }) =>
          state === 'new' || (state === 'serving' && backup?.release === release),
      ),
    weight: 8,
    async play(turn) {
      const { model, stage } = turn;
      await turn.manager.must(
        `swarmd backup-target save offsite; swarmd backup-target key offsite >${NETWORK_DRIVE}/key`,
      );
      turn.note('every server is lost');
      await Promise.all(model.servers.map((name) => stage.scene.on(name).die()));
      const server = await install(turn);
      model.servers = [server];
      model.managers.add(server);
      for (const env of model.environments) {
        Object.assign(env, { rows: [...(env.backup?.rows ?? [])], previous: null });
        turn.touch(ROLES, env);
      }
      await turn.manager.must(`swarmd init --from-backup ${NETWORK_DRIVE} --key-file ${NETWORK_DRIVE}/key`);
      await pointLaptops(turn);
      turn.disturb();
    },
  },
};
