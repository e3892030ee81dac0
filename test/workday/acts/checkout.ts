/** What people do to a checkout before they deploy from it again. */
import { dirname } from 'node:path';
import { checkoutOf, clone, edit, open } from '../checkouts.ts';
import { deployWith, upCommand, wayAt, compose } from '../deployments.ts';
import { type Environment, isCurrent, isFollowed, LAPTOPS } from '../model.ts';
import { firstRemedy } from '../observation.ts';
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
    needsCalm: true,
    when: (env) => !isFollowed(env),
    async play(turn, env) {
      const old = await open(turn);
      const checkout = checkoutOf(turn, old);
      await change(turn, old);
      const at = await open(turn, old.machine);
      // The binds may have new paths.
      if (wayAt(turn, at) === 'node' && (env.head.site ?? env.head.logs)) turn.touch(['web']);
      const hasMoved = checkoutOf(turn, at) !== checkout || at.directory !== old.directory;
      if (hasMoved && holdsData(turn, at)) {
        env.directory = 'moved';
        turn.touch(['db']);
      }
      await deployWith(turn, at, upCommand(env), wayAt(turn, at), holdsData(turn, at));
    },
  };
}

/** Takes the project down, changes the database's directory in the checkout, and brings the project up. */
function whileDown(command: string, then: (env: Environment) => void = () => {}): Act {
  return {
    needsCalm: true,
    weight: 4,
    when: (env) => env.release.storage === 'bind' && env.release.way === 'node' && isCurrent(env),
    async play(turn, env) {
      const at = await open(turn, turn.model.servers[0]);
      if (!holdsData(turn, at) || env.directory === 'moved') return;
      await at.must(compose(env, 'down --remove-orphans'));
      env.state = 'down';
      turn.touch();
      await at.sh(command);
      then(env);
      await deployWith(turn, at, upCommand(env), 'node');
    },
  };
}

export const checkoutActs: Acts = {
  'reset-data': whileDown('rm -r pgdata', (env) => Object.assign(env, { rows: [], backup: null })),
  'copy-data': whileDown('cp -a pgdata pgdata.new; rm -r pgdata; mv pgdata.new pgdata'),
  clean: thenUp(async (turn, at) => {
    await at.sh('git clean -qfdx');
    checkoutOf(turn, at).ignored = {};
    const isDeleted = holdsData(turn, at) && !(await turn.stage.observer.order(turn.env));
    if (isDeleted) turn.beginTrouble('deleted-data', ['db'], at.machine);
  }),
  'delete-files': {
    needsCalm: true,
    weight: 2,
    when: (env) => env.release.storage === 'bind' && env.release.way === 'node' && isCurrent(env),
    // As with `rsync --delete`, the directory stays.
    async play(turn, env) {
      const at = await open(turn, turn.model.servers[0]);
      if (!holdsData(turn, at) || env.directory === 'moved') return;
      await at.sh('rm -r pgdata/*');
      turn.beginTrouble('deleted-data', ['db'], at.machine);
    },
  },
  'change-owner': {
    weight: 1,
    when: (env) => env.release.way === 'laptop' && env.head.site !== null && isCurrent(env),
    // As after a pull by another user.
    async play(turn, env) {
      const at = await open(turn, turn.dice.pick(LAPTOPS));
      await at.sh(`chown ${2_000 + turn.fresh()} ${env.head.site}/page.txt`);
      await deployWith(turn, at, upCommand(env), 'laptop');
    },
  },
  'rebuild-site': {
    // A build deletes its output directory, and creates it again.
    ...thenUp(({ env: { head } }, at) => at.sh(`rm -r ${head.site}; git checkout -q ${head.site}`)),
    when: (env) => !isFollowed(env) && env.head.site !== null,
  },
  'clone-again': thenUp(async (turn, { machine, directory }) => {
    await turn.on(machine).sh(`mv ${directory} ${directory}.old${turn.fresh()}`);
    await clone(turn, machine, directory);
  }),
  'delete-checkout': {
    needsCalm: true,
    weight: 6,
    // git has all the files that the services bind.
    when: ({ release: { way, site, logs, storage } }) =>
      way === 'node' && site !== null && logs === null && storage === 'named',
    async play(turn, env) {
      const [server] = turn.model.servers;
      const { directory } = await open(turn, server);
      const { id, server: host, mounts } = turn.container('web');
      const site = `${directory}/${env.release.site}`;
      if (!isCurrent(env) || host !== server || mounts['/site']?.source !== site) return;
      await turn.on(server).sh(`rm -rf ${directory}`);
      await clone(turn, server, directory);
      turn.touch(['web']);
      turn.disturb();
      // After a move of the checkout, the container has the directory of another.
      if ((await turn.on(server).sh(`docker exec ${id} ls /site`)) !== '') return;
      const output = await turn.manager.sh(
        'for _ in $(seq 30); do swarmd status | grep -A9 /site && break; sleep 2; done',
      );
      const remedy = firstRemedy(output);
      turn.expect('no alarm', remedy !== undefined, `web has no files, but status says:\n${output}`);
      if (remedy === undefined) return;
      turn.remedy = remedy;
      await turn.manager.must(remedy);
    },
  },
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
  'switch-branch': {
    when: (env) => !isFollowed(env),
    async play(turn, env) {
      const at = await open(turn);
      const branch = `hotfix${turn.fresh()}`;
      await edit(turn, at, { code: turn.fresh() }, `git switch -qc ${branch}; git commit -qam Edit`);
      await deployWith(turn, at, upCommand(env), wayAt(turn, at));
      await at.sh(`git switch -q -; git merge -q ${branch}; git push -q`);
      // Until then the stack is of the other branch, and a new value needs -p.
      await at.must(upCommand(env));
    },
  },
};
