/** The habits of Swarm, with either client, and on a project too. */
import { edit, open } from '../checkouts.ts';
import { deployed, deployWith } from '../deployments.ts';
import { isFollowed } from '../model.ts';
import { nameOf } from '../observation.ts';
import { rolesOf, suitsSwarm } from '../project.ts';
import type { Acts, Turn } from '../turn.ts';

const DOCKER = 'docker -H unix:///var/lib/swarmd/swarmd.sock';

function client({ dice }: Turn): string {
  return dice.pick(['swarmd', DOCKER]);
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
      // The two clients fill in different defaults.
      const command = `${env.head.restart ? 'swarmd' : DOCKER} stack deploy --prune -c compose.yaml ${env.stack}`;
      await deployWith(turn, at, `env $(cat .env) ${command}`, 'stack');
      env.previous = null;
      turn.allowTime();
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
  'service-force': {
    async play(turn, env) {
      const role = turn.dice.pick(rolesOf(env.release));
      await turn.manager.must(`${client(turn)} service update -q --force ${nameOf(env, role)}`);
      turn.expectRestart(role);
      env.previous = null;
    },
  },
};
