/** What happens beside swarmd: commands on the engine itself, and outside services that are away. */
import { edit, open } from '../checkouts.ts';
import { compose, deployWith, nameFlag, usualCommand, volumeOf } from '../deployments.ts';
import { isCurrent, isFollowed, isProject } from '../model.ts';
import { isBuilt, rolesOf } from '../project.ts';
import type { Acts, Turn } from '../turn.ts';
import { OUTSIDE_PORTS } from '../world/world.ts';
import { backUp } from './backups.ts';

async function whileAway<T>(
  turn: Turn,
  service: keyof typeof OUTSIDE_PORTS,
  work: () => Promise<T>,
): Promise<T> {
  const { router } = turn.stage.scene.bed;
  const rule =
    `INPUT -p tcp -m multiport --dports ${OUTSIDE_PORTS[service]} -j REJECT --reject-with tcp-reset`.split(
      ' ',
    );
  turn.note(`the ${service} goes away`);
  await router.run(['iptables', '-I', ...rule]);
  const result = await work();
  turn.note(`the ${service} is back`);
  await router.run(['iptables', '-D', ...rule]);
  turn.disturb();
  return result;
}

export const besideActs: Acts = {
  'compose-up': {
    weight: 1,
    // Compose refuses the mode of a scheduled task.
    when: ({ head }) => !head.schedule,
    async play(turn, env) {
      const at = await open(turn, turn.model.servers[0]);
      await at.try(
        `docker-compose${nameFlag(env)} ${turn.dice.pick(['up -d', 'up -d', `run -d ${env.head.db}`])}`,
      );
      await at.try(`sleep 2; docker-compose${nameFlag(env)} down --remove-orphans`);
    },
  },
  'compose-down': {
    weight: 1,
    play: async (turn, env) =>
      (await open(turn, turn.model.servers[0])).try(`docker-compose${nameFlag(env)} down`),
  },
  'docker-stop': {
    async play(turn, { release }) {
      const role = turn.dice.pick(rolesOf(release));
      const { server, id } = turn.container(role);
      // Without `restart:`, a container that exits with 0 is meant to stay stopped.
      const verb = turn.dice.pick(['kill', 'rm -f', ...(release.restart ? ['stop', 'restart'] : [])]);
      await turn.on(server).try(`docker ${verb} ${id}   # ${role}`);
      turn.touch([role]);
      turn.disturb();
    },
  },
  'docker-pause': {
    weight: 1,
    // A backup pauses and unpauses the database too.
    when: (_, { target }) => target === null,
    needsCalm: true,
    async play(turn) {
      const { server, id } = turn.container('db');
      await turn.on(server).sh(`docker pause ${id}   # the database`);
      turn.beginTrouble('paused', ['db'], server);
    },
  },
  prune: {
    states: ['serving', 'stopped', 'down'],
    play: (turn) => turn.on(turn.dice.pick(turn.model.servers)).sh('docker system prune -af'),
  },
  'delete-volume': {
    weight: 6,
    needsCalm: true,
    when: (env) => env.release.storage === 'named' && isProject(env) && env.backup !== null,
    async play(turn, env) {
      const { server } = turn.container('db');
      const at = await open(turn);
      await at.must(compose(env, `stop ${env.release.db}`));
      await turn.on(server).sh(`docker container prune -f; docker volume rm ${volumeOf(turn)}`);
      await at.try(`timeout 10 ${compose(env, `start ${env.release.db}`)}`);
      turn.beginTrouble('deleted-data', ['db'], server);
      env.previous = null;
    },
  },
  'sick-database': {
    needsCalm: true,
    when: (env) => env.release.healthchecks && isProject(env),
    async play(turn, env) {
      await (await open(turn)).must(compose(env, `exec -T ${env.release.db} touch /tmp/sick`));
      turn.beginTrouble('sick-database', ['db']);
    },
  },
  'registry-away': {
    weight: 1,
    when: (env) => !isFollowed(env) && isCurrent(env),
    async play(turn) {
      const at = await open(turn);
      await whileAway(turn, 'registry', () => deployWith(turn, at, ...usualCommand(turn, at), true));
    },
  },
  'registry-away-at-push': {
    when: (env) => isFollowed(env) && !isBuilt(env.head),
    async play(turn) {
      const at = await open(turn);
      await edit(turn, at, { code: turn.fresh() });
      const [command, way] = usualCommand(turn, at);
      await whileAway(turn, 'registry', () => at.try(command));
      await deployWith(turn, at, command, way);
    },
  },
  'layers-lost': {
    when: (env) => isProject(env) && !isFollowed(env) && !isBuilt(env.head),
    async play(turn) {
      const at = await open(turn);
      await edit(turn, at, { code: turn.fresh() });
      const [command, way] = usualCommand(turn, at);
      const { router } = turn.stage.scene.bed;
      const layers = `${router.directory}/registry/docker/registry/v2/repositories/shop/_layers`;
      turn.note('the registry has the manifest, but loses the layers');
      await router.run(['mv', layers, `${layers}.lost`]);
      await at.try(command);
      turn.note('the layers are back');
      await router.run(['mv', `${layers}.lost`, layers]);
      turn.disturb();
      await deployWith(turn, at, command, way);
    },
  },
  'git-away': {
    when: isFollowed,
    async play(turn) {
      const at = await open(turn);
      await edit(turn, at, { code: turn.fresh() });
      const [command, way] = usualCommand(turn, at);
      await whileAway(turn, 'git server', () => at.try(command));
      await deployWith(turn, at, command, way);
    },
  },
  'backup-server-away': {
    when: ({ backup }, { target }) => target === 'sftp' && backup !== null,
    async play(turn, { stack }) {
      const { ok } = await whileAway(turn, 'backup server', () =>
        turn.manager.try(`swarmd stack backup ${stack}`),
      );
      turn.expect('incomplete backup', !ok, 'a backup succeeded without its server');
      await backUp(turn);
    },
  },
};
