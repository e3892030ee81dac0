/** What people do to a checkout before they deploy from it again. */
import { dirname } from 'node:path';
import { checkoutOf, clone, open } from '../checkouts.ts';
import { deployWith, upCommand, wayAt } from '../deployments.ts';
import { isFollowed } from '../model.ts';
import type { Act, Acts, Terminal, Turn } from '../turn.ts';

/** Whether the database's files are in a checkout of this machine. */
function holdsData(turn: Turn, { machine }: Terminal): boolean {
  const { server, mounts } = turn.container('db');
  const { storage } = turn.env.release;
  return (
    server === machine && (storage === 'device' || (storage === 'bind' && mounts['/data']?.volume === ''))
  );
}

function thenUp(change: (turn: Turn, at: Terminal) => Promise<unknown>): Act {
  return {
    when: (env, { trouble }) => !isFollowed(env) && trouble === null,
    async play(turn, env) {
      const old = await open(turn);
      await change(turn, old);
      const at = await open(turn, old.machine);
      // The binds may have new paths.
      if (wayAt(turn, at) === 'node' && (env.head.site ?? env.head.logs)) turn.touch(['web']);
      if (holdsData(turn, at)) turn.touch(['db']);
      await deployWith(turn, at, upCommand(env), wayAt(turn, at), holdsData(turn, at));
    },
  };
}

export const checkoutActs: Acts = {
  clean: thenUp(async (turn, at) => {
    await at.sh('git clean -qfdx');
    checkoutOf(turn, at).ignored = {};
    const isDeleted = holdsData(turn, at) && !(await turn.stage.observer.order(turn.env));
    if (isDeleted) turn.beginTrouble('deleted-data', ['db'], at.machine);
  }),
  'clone-again': thenUp(async (turn, { machine, directory }) => {
    await turn.on(machine).sh(`mv ${directory} ${directory}.old${turn.fresh()}`);
    await clone(turn, machine, directory);
  }),
  'move-checkout': thenUp(async (turn, at) => {
    const parent = `/srv/apps${turn.fresh()}`;
    await turn.on(at.machine).sh(`mkdir ${parent}; mv ${at.directory} ${parent}`);
    checkoutOf(turn, at).path = `${parent}/shop`;
  }),
  'release-directory': {
    weight: 1,
    ...thenUp(async (turn, { machine, directory }) => {
      const release = `${dirname(directory)}/release${turn.fresh()}`;
      (await clone(turn, machine, release)).path = directory;
      await turn.on(machine).sh(`mv ${directory} ${release}.before; ln -s ${release} ${directory}`);
    }),
  },
  'switch-branch': thenUp((turn, at) =>
    at.sh(`git switch -q ${turn.env.branch === 'main' ? 'staging' : 'main'}; git switch -q -`),
  ),
};
