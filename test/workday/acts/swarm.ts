/** The habits of Swarm, with either client, and on a project too. */
import { edit, open } from '../checkouts.ts';
import { deployed, deployWith } from '../deployments.ts';
import { hasSoleServer, isFollowed, type Environment } from '../model.ts';
import { nameOf } from '../observation.ts';
import { rolesOf, suitsSwarm } from '../project.ts';
import type { Acts, Turn } from '../turn.ts';
import { WITNESS_IMAGE } from '../world/images.ts';

const DOCKER = 'docker -H unix:///var/lib/swarmd/swarmd.sock';

function client({ dice }: Turn): string {
  return dice.pick(['swarmd', DOCKER]);
}

/** The two clients fill in different defaults, so an environment keeps to one. */
function stackDeploy({ head, stack }: Environment, flags = ''): string {
  return `env $(cat .env) ${head.restart ? 'swarmd' : DOCKER} stack deploy${flags} -c compose.yaml ${stack}`;
}

export const swarmActs: Acts = {
  'stack-deploy': {
    isBasic: true,
    weight: 8,
    states: ['new', 'serving', 'down'],
    when: (env) => suitsSwarm(env.head) && !isFollowed(env),
    async play(turn, env) {
      const at = await open(turn, turn.model.servers[0]);
      await edit(turn, at, { code: turn.fresh() });
      await deployWith(turn, at, stackDeploy(env, ' --prune'), 'stack');
      env.previous = null;
      turn.allowTime();
    },
  },
  'rename-without-prune': {
    weight: 4,
    when: ({ head, release }) => suitsSwarm(head) && release.way === 'stack',
    async play(turn, env) {
      const at = await open(turn, turn.model.servers[0]);
      if (env.release.database === 'witness' && turn.dice.oneIn(2)) {
        const { server, id } = turn.container('db');
        await turn
          .on(server)
          .sh(`docker exec ${id} rm -f /data/PG_VERSION   # a kind of database that no node knows`);
      }
      await edit(turn, at, { db: `database${turn.fresh()}` });
      await at.must(`${stackDeploy(env)}; sleep 5`);
      await deployWith(turn, at, stackDeploy(env, ' --prune'), 'stack');
      env.previous = null;
      turn.disturb();
    },
  },
  'up-in-namesake': {
    when: ({ release }) => release.way === 'stack',
    // Another application's directory has the stack's name.
    async play(turn, { stack }) {
      const [server] = turn.model.servers;
      const path = `/srv/blog${turn.fresh()}/${stack}`;
      const file = `services: {blog: {image: ${WITNESS_IMAGE}, command: witness worker}}`;
      await turn.on(server).sh(`mkdir -p ${path}; echo '${file}' >${path}/compose.yaml`);
      const command = turn.dice.pick(['up --remove-orphans', 'down --remove-orphans -v']);
      const { ok } = await turn.on(server, path).try(`swarmd ${command}`);
      turn.expect('wrong result', !ok, `"${command}" of another application took the stack`);
    },
  },
  'service-scale-database': {
    weight: 1,
    when: hasSoleServer,
    async play(turn, env) {
      const scale = `${client(turn)} service scale --detach ${nameOf(env, 'db')}`;
      await turn.manager.must(`${scale}=2; sleep 5; ${scale}=1`);
      env.previous = null;
      turn.disturb();
    },
  },
  'service-scale': {
    async play(turn, env) {
      const replicas = (env.release.replicas % 3) + 1;
      await turn.manager.must(`${client(turn)} service scale ${nameOf(env, 'web')}=${replicas}`);
      deployed(turn, { ...env.release, replicas });
    },
  },
  'service-update': {
    async play(turn, env) {
      const greeting = turn.fresh();
      await turn.manager.must(
        `${client(turn)} service update -q --env-add GREETING=hello-${greeting} ${nameOf(env, 'web')}`,
      );
      deployed(turn, { ...env.release, greeting });
    },
  },
  'restart-daemon-during-update': {
    weight: 1,
    needsCalm: true,
    // The command has made its change once it prints progress.
    async play(turn, env) {
      const greeting = turn.fresh();
      const update = `swarmd service update --env-add GREETING=hello-${greeting} ${nameOf(env, 'web')}`;
      await turn.manager.must(
        `rm -f progress; ${update} >progress & until [ -s progress ] || ! kill -0 $!; do sleep 0.2; done; systemctl restart swarmd; wait $!`,
      );
      deployed(turn, { ...env.release, greeting });
      turn.disturb();
    },
  },
  'service-force': {
    async play(turn, env) {
      const role = turn.dice.pick(rolesOf(env.release));
      await turn.manager.must(`${client(turn)} service update -q --force ${nameOf(env, role)}`);
      turn.expectRestart(role);
      env.previous = null;
    },
  },
};
