/** Confinement that depends on the state: stacks, locked services, and volumes that outlive their service. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { admitEntry } from '../../../../src/manager/admission/confinement.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { STACK_LABEL, type Task } from '../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { target } from '../../../support/fixtures/stack-cluster.ts';
import { TeamCluster } from '../../../support/fixtures/team-cluster.ts';
import { aSpec, DEPLOYER, labelsOf, OPERATOR, suggestedGrants } from '../../../support/fixtures/ways-out.ts';

const ORDINARY = `
services:
  web:
    image: web:1
    hostname: shop_web
    ports: ["80:8080", "127.0.0.1:9000:9000"]
    networks: {front: {aliases: [www.example.com]}, back: {}}
    configs: [site]
    depends_on: [db]
    healthcheck: {test: [CMD, "true"]}
  db:
    image: db:1
    hostname: db
    networks: [back]
    secrets: [password]
    volumes: ["db_data:/data"]
  job: {image: once, network_mode: none}
networks: {front: {driver: bridge}, back: {internal: true}}
volumes: {db_data: {}}
secrets: {password: {environment: VALUE}}
configs: {site: {content: hello}}
`;
const PLAIN = 'services: {web: {image: web:1}}';
const PRIVILEGED = 'services: {web: {image: web:1, privileged: true}}';
const LOCKED = /service shop_web has access that is not granted.*swarmd grant add shop privileged$/;

const withImage = (spec: ServiceSpec): ServiceSpec => ({
  ...spec,
  task: { ...spec.task, container: { ...spec.task.container, image: 'other:1' } },
});
const deployerOf = (...stacks: string[]): Caller => ({ ...DEPLOYER, stacks });
const mounting = (volume: string, declaration = '{}'): string =>
  `services: {app: {image: app:1, volumes: ["${volume}:/data"]}}\nvolumes: {${volume}: ${declaration}}`;

function taskOf(cluster: TeamCluster, name: string): Task {
  const [task] = cluster.store.tasksOfService(cluster.service(name).id);
  return task ?? assert.fail(`${name} has no task`);
}

const enter = async (cluster: TeamCluster, caller: Caller, task: Task): Promise<void> =>
  admitEntry(cluster.store, caller, task);

describe('a stack of a deployer', () => {
  test('an ordinary file is deployed, changed, rolled back, entered and removed without a grant', async () => {
    const cluster = new TeamCluster();
    await cluster.deployAs(LOCAL_ADMIN, 'services: {db: {image: db:1, network_mode: none}}', 'blog');
    await cluster.deployAs(DEPLOYER, ORDINARY);
    await cluster.run(1);
    await cluster.deployAs(DEPLOYER, ORDINARY.replace('hello', 'bye'), 'shop', { prune: true });
    await cluster.as(DEPLOYER, 'stack.apply', { stack: 'shop', revision: 1 });
    assert.deepEqual(await cluster.history(), ['1 deploy', '2 deploy', '3 rollback']);
    await enter(cluster, DEPLOYER, taskOf(cluster, 'shop_db'));
    await cluster.as(DEPLOYER, 'stack.remove', { stack: 'shop' });
    assert.equal(cluster.store.byName('service', 'shop_web'), undefined);
  });

  test('a plan gives the refusal of the deployment, which names every setting and one command', async () => {
    const cluster = new TeamCluster();
    const text = `services:
  a: {image: a, privileged: true, volumes: ["/srv/it's:/x:ro"]}
  b: {image: b, cap_add: [net_admin], network_mode: host}`;
    const planned = await cluster.denies(() => cluster.as(DEPLOYER, 'stack.plan', target(text)), /./);
    assert.equal(await cluster.denies(() => cluster.deployAs(DEPLOYER, text), /./), planned);
    assert.match(
      planned,
      /service shop_a: task.container.mounts\[0\].source needs bind=\/srv\/it's:ro, task.container.privileged needs privileged; service shop_b: /,
    );
    assert.match(
      planned,
      /swarmd grant add shop 'bind=\/srv\/it'\\''s:ro' privileged capability=NET_ADMIN host-namespace=network$/,
    );
  });

  test('a deployment in chunks is judged whole, before anything is staged', async () => {
    const cluster = new TeamCluster();
    const names = Array.from({ length: 6 }, (_, index) => `c${index}`);
    const configs = names.map((name) => `  ${name}: {content: ${name.repeat(200_000)}}`).join('\n');
    const text = `services: {web: {image: web:1, privileged: true, configs: [${names.join(', ')}]}}\nconfigs:\n${configs}`;
    const written = cluster.log.batches.length;
    await cluster.denies(() => cluster.deployAs(DEPLOYER, text), /needs privileged/);
    assert.equal(cluster.log.batches.length, written);
    await cluster.grant('privileged');
    await cluster.deployAs(DEPLOYER, text);
    assert.ok(cluster.log.batches.flat().some(({ kind }) => kind === 'switch'));
  });

  test('a grant that is removed while chunks are staged stops the switch', async () => {
    const cluster = new TeamCluster();
    const configs = ['a', 'b', 'c'].map((name) => `  ${name}: {content: ${name.repeat(400_000)}}`).join('\n');
    await cluster.grant('privileged');
    cluster.log.before = async () =>
      void cluster.log.apply([{ kind: 'delete', table: 'grant', id: 'shop', expect: null }]);
    const text = `services: {web: {image: web:1, privileged: true, configs: [a, b, c]}}\nconfigs:\n${configs}`;
    await assert.rejects(cluster.deployAs(DEPLOYER, text), { code: 'PERMISSION_DENIED' });
    assert.equal(cluster.store.count('service'), 0);
  });

  test('the stack label cannot be changed or dropped, even within its scope', async () => {
    const cluster = new TeamCluster();
    const caller = deployerOf('shop', 'blog');
    await cluster.deployAs(caller, ORDINARY);
    for (const labels of [labelsOf('blog'), {}]) {
      await cluster.denies(
        () => cluster.updateAs(caller, 'shop_db', (spec) => ({ ...spec, labels })),
        /must keep its label/,
      );
      const version = cluster.store.byName('secret', 'shop_password')?.meta.version;
      await cluster.denies(
        () => cluster.as(caller, 'secret.update', { ref: 'shop_password', version, labels }),
        /must keep its label/,
      );
    }
  });

  test('an object without the label is told what to add', async () => {
    const cluster = new TeamCluster();
    const hint = /add --label com.docker.stack.namespace=shop, and start its name with shop_$/;
    await cluster.denies(() => cluster.as(DEPLOYER, 'service.create', { spec: aSpec({ labels: {} }) }), hint);
    await cluster.denies(
      () => cluster.as(DEPLOYER, 'secret.create', { spec: { name: 'key', data: 'eA==' } }),
      hint,
    );
  });

  test("a neighbour's secret is not adopted by name, and the refusal does not confirm its content", async () => {
    const cluster = new TeamCluster();
    await cluster.deployAs(LOCAL_ADMIN, ORDINARY, 'blog');
    const text =
      'services: {web: {image: web:1, secrets: [key]}}\nsecrets: {key: {name: blog_password, environment: VALUE}}';
    const guess = (VALUE: string): Promise<string> =>
      cluster.denies(
        () => cluster.as(deployerOf('shop', 'blog'), 'stack.plan', target(text, { VALUE })),
        /secret=blog_password/,
      );
    assert.equal(await guess('one'), await guess('two'));
  });

  test("a rollback to an admin's revision needs its grants", async () => {
    const cluster = new TeamCluster();
    await cluster.deployAs(LOCAL_ADMIN, PRIVILEGED);
    await cluster.deployAs(LOCAL_ADMIN, PLAIN);
    await cluster.denies(
      () => cluster.as(DEPLOYER, 'stack.apply', { stack: 'shop', revision: 1 }),
      /needs privileged/,
    );
    const { version } = cluster.service('shop_web').meta;
    await cluster.denies(
      () => cluster.as(DEPLOYER, 'service.rollback', { ref: 'shop_web', version }),
      /needs privileged/,
    );
  });

  test('a read-only grant does not cover a mount point that another service creates in the mount', async () => {
    const cluster = new TeamCluster();
    const file = (path: string, readOnly = '/srv:/data:ro'): string => `services:
  one: {image: a, volumes: ["${readOnly}"]}
  two: {image: a, volumes_from: [one], configs: [{source: c, target: ${path}}]}
configs: {c: {content: x}}`;
    await cluster.grant('bind=/srv:ro');
    await cluster.deployAs(DEPLOYER, file('/other/marker'));
    for (const text of [file('/data/marker'), file('/other/marker', '/srv:/other:ro')])
      await cluster.denies(() => cluster.deployAs(DEPLOYER, text), /grant add shop bind=\/srv$/);
  });

  test('a file of a directory counts where it lies, and a variable nowhere', async () => {
    const cluster = new TeamCluster();
    const file = (use: string): string => `services:
  one: {image: a, volumes: ["/srv:/etc/app/data:ro"], configs: [{source: c, mode: 0555, ${use}}]}
configs: {c: {content: x}}`;
    await cluster.grant('bind=/srv:ro');
    await cluster.deployAs(DEPLOYER, file('target: run, x-directory: /etc/app'));
    await cluster.deployAs(DEPLOYER, file('x-variable: etc/app/data/run'));
    await cluster.denies(
      () => cluster.deployAs(DEPLOYER, file('target: data/run, x-directory: /etc/app')),
      /grant add shop bind=\/srv$/,
    );
  });

  test('no grant allows an ingress network, and an operator gets none outside stacks', async () => {
    const cluster = new TeamCluster();
    await cluster.call('grant.add', { stack: '*', allows: ['privileged', 'network-options'] });
    const spec = { name: 'shop_in', labels: labelsOf('shop'), ingress: true };
    await cluster.denies(
      () => cluster.as(OPERATOR, 'network.create', { spec }),
      /ingress is only for admins/,
    );
    const service = aSpec({ labels: {} }, {}, { privileged: true });
    await cluster.denies(
      () => cluster.as(OPERATOR, 'service.create', { spec: service }),
      /only stacks get grants/,
    );
  });
});

describe('a service with access that is not granted', () => {
  for (const caller of [DEPLOYER, OPERATOR]) {
    test(`${caller.name} can scale and remove it, but not change or enter it`, async () => {
      const cluster = new TeamCluster();
      await cluster.deployAs(LOCAL_ADMIN, PLAIN);
      await cluster.deployAs(LOCAL_ADMIN, PRIVILEGED);
      await cluster.run(1);
      await cluster.denies(() => cluster.updateAs(caller, 'shop_web', withImage), LOCKED);
      await cluster.denies(() => cluster.deployAs(caller, PLAIN), LOCKED);
      const { version } = cluster.service('shop_web').meta;
      await cluster.denies(
        () => cluster.as(caller, 'service.rollback', { ref: 'shop_web', version }),
        LOCKED,
      );
      await cluster.denies(
        () => enter(cluster, caller, taskOf(cluster, 'shop_web')),
        /grant add shop privileged$/,
      );
      await cluster.deployAs(caller, PRIVILEGED);
      const mode = { kind: 'replicated', replicas: 3 } as const;
      await cluster.denies(
        () => cluster.updateAs(caller, 'shop_web', (spec) => withImage({ ...spec, mode })),
        LOCKED,
      );
      await cluster.updateAs(caller, 'shop_web', (spec) => ({ ...spec, mode }));
      await cluster.as(caller, 'service.remove', { ref: 'shop_web' });
      assert.equal(cluster.store.byName('service', 'shop_web'), undefined);
    });
  }

  test('its task cannot be signalled, and its processes cannot be listed', async () => {
    const cluster = new TeamCluster(9);
    await cluster.deployAs(LOCAL_ADMIN, PRIVILEGED);
    await cluster.run(1);
    const { id: ref } = taskOf(cluster, 'shop_web');
    const action = { kind: 'signal', signal: 'HUP' } as const;
    await cluster.denies(() => cluster.as(DEPLOYER, 'task.control', { ref, action }), /not granted/);
    await cluster.denies(() => cluster.as(DEPLOYER, 'task.processes', { ref }), /not granted/);
  });

  test('its task can be removed', async () => {
    const cluster = new TeamCluster(8);
    await cluster.deployAs(LOCAL_ADMIN, PRIVILEGED);
    await cluster.run(1);
    const { id } = taskOf(cluster, 'shop_web');
    await cluster.as(DEPLOYER, 'task.remove', { ref: id });
    await cluster.run(1);
    assert.equal(cluster.store.get('task', id)?.desiredState, 'shutdown');
  });

  test('a job cannot be run, by a run or by its own spec', async () => {
    const cluster = new TeamCluster();
    await cluster.deployAs(
      LOCAL_ADMIN,
      'services: {web: {image: once, privileged: true, deploy: {mode: replicated-job}}}',
    );
    await cluster.run(2);
    await cluster.denies(() => cluster.as(DEPLOYER, 'service.run', { ref: 'shop_web' }), LOCKED);
    await cluster.denies(() => cluster.updateAs(DEPLOYER, 'shop_web', (spec) => spec), LOCKED);
  });

  test('a task is judged by its own spec', async () => {
    const cluster = new TeamCluster();
    await cluster.deployAs(LOCAL_ADMIN, PRIVILEGED);
    await cluster.run(1);
    const old = taskOf(cluster, 'shop_web');
    await cluster.deployAs(LOCAL_ADMIN, PLAIN);
    await cluster.denies(() => enter(cluster, DEPLOYER, old), /needs privileged/);
    await cluster.grant('privileged');
    await enter(cluster, DEPLOYER, old);
  });

  test("a neighbour's secret that an admin gave it locks it for a deployer only", async () => {
    const cluster = new TeamCluster();
    await cluster.as(LOCAL_ADMIN, 'secret.create', { spec: { name: 'root', data: 'eA==' } });
    await cluster.deployAs(
      LOCAL_ADMIN,
      'services: {web: {image: web:1, secrets: [root]}}\nsecrets: {root: {external: true}}',
    );
    await cluster.run(1);
    await cluster.denies(() => cluster.updateAs(DEPLOYER, 'shop_web', withImage), /secret=root$/);
    await cluster.denies(() => enter(cluster, DEPLOYER, taskOf(cluster, 'shop_web')), /secret=root$/);
    await cluster.updateAs(OPERATOR, 'shop_web', withImage);
  });

  test('its configs cannot be replaced', async () => {
    const cluster = new TeamCluster();
    const text =
      'services: {web: {image: web:1, privileged: true, configs: [run]}}\nconfigs: {run: {content: good}}';
    await cluster.deployAs(LOCAL_ADMIN, text);
    await cluster.denies(() => cluster.deployAs(DEPLOYER, text.replace('good', 'evil')), LOCKED);
    await assert.rejects(cluster.as(DEPLOYER, 'config.remove', { ref: 'shop_run' }), /is in use/);
  });

  test('nothing can share with it, directly or through another service, in either direction', async () => {
    const cluster = new TeamCluster();
    const text = `services:
  web: {image: web:1, privileged: true, pid: "service:base"}
  base: {image: base:1}`;
    await cluster.deployAs(LOCAL_ADMIN, text);
    await cluster.run(1);
    const shared = /needs privileged \(it shares with shop_web\)/;
    for (const service of ['shop_web', 'shop_base']) {
      const spec = aSpec({ name: 'shop_spy' }, { shares: [{ kind: 'pid', service }] });
      await cluster.denies(() => cluster.as(DEPLOYER, 'service.create', { spec }), shared);
    }
    await cluster.denies(() => cluster.updateAs(DEPLOYER, 'shop_base', withImage), shared);
    await cluster.denies(() => enter(cluster, DEPLOYER, taskOf(cluster, 'shop_base')), shared);
  });

  test('its networks and volumes are closed, unless another service of the stack already has them', async () => {
    const cluster = new TeamCluster();
    const file = (more: string): string => `services:
  web: {image: web:1, privileged: true, networks: [default, socket], volumes: ["code:/code", "logs:/logs"]}
  old: {image: old:1, volumes: ["code:/code:ro", "logs:/logs"]}
  ${more}
networks: {socket: {}}
volumes: {code: {}, logs: {}}`;
    await cluster.deployAs(LOCAL_ADMIN, file(''));
    await cluster.deployAs(DEPLOYER, file('new: {image: new:1, volumes: ["code:/code:ro", "logs:/logs"]}'));
    const greedy = file('new: {image: new:1, networks: [socket], volumes: ["code:/code"]}');
    const grants = suggestedGrants(await cluster.denies(() => cluster.deployAs(DEPLOYER, greedy), /./));
    assert.deepEqual(grants, ['network=shop_socket', 'volume=shop_code']);
    await cluster.grant(...grants);
    await cluster.deployAs(DEPLOYER, greedy);
  });
});

describe('names', () => {
  async function deployAndRemove(cluster: TeamCluster, text: string, stack: string): Promise<void> {
    await cluster.deployAs(LOCAL_ADMIN, text, stack);
    await cluster.run(1);
    await cluster.call('stack.remove', { stack });
    await cluster.run(2);
    assert.equal(cluster.store.count('service'), 0);
  }

  test('an ambiguous volume stays with the stack that used it, after that stack is gone', async () => {
    const [short, long] = [
      ['shop', mounting('db_data')],
      ['shop_db', mounting('data')],
    ] as const;
    for (const [[owner, own], [other, foreign]] of [
      [short, long],
      [long, short],
    ] as const) {
      const cluster = new TeamCluster();
      await deployAndRemove(cluster, own, owner);
      await cluster.denies(
        () => cluster.deployAs(deployerOf(other), foreign, other),
        /another stack has used shop_db_data/,
      );
      await cluster.deployAs(deployerOf(owner), own, owner);
    }
  });

  test('so does a volume for each slot', async () => {
    const cluster = new TeamCluster();
    await deployAndRemove(cluster, mounting('data', '{name: "shop_db_data-{{.Task.Slot}}"}'), 'shop_db');
    await cluster.denies(() => cluster.deployAs(DEPLOYER, mounting('db_data-1')), /another stack has used/);
    const wide = mounting('data', '{name: "shop_{{.Node.Hostname}}"}');
    await cluster.denies(() => cluster.deployAs(DEPLOYER, wide), /another stack has used/);
    await cluster.deployAs(DEPLOYER, mounting('db_logs'));
  });

  test('a later stack with a longer name takes no volume that is in use', async () => {
    const cluster = new TeamCluster();
    await cluster.deployAs(DEPLOYER, mounting('db_data'));
    await cluster.deployAs(LOCAL_ADMIN, PLAIN, 'shop_db');
    await cluster.updateAs(DEPLOYER, 'shop_app', withImage);
    await cluster.denies(
      () => cluster.deployAs(DEPLOYER, mounting('db_logs')),
      /has the prefix of another stack/,
    );
  });

  test('a volume that was created to bind still does without its options', async () => {
    const cluster = new TeamCluster();
    await deployAndRemove(
      cluster,
      mounting('data', '{driver_opts: {type: none, o: bind, device: /etc}}'),
      'shop',
    );
    for (const caller of [DEPLOYER, OPERATOR])
      await cluster.denies(
        () => cluster.deployAs(caller, mounting('data')),
        /was created with bind=\/etc.*volume=shop_data$/,
      );
    await cluster.grant('volume=shop_data');
    await cluster.deployAs(DEPLOYER, mounting('data'));
  });

  test("a host name that the engine would tell to neighbours must be the stack's own", async () => {
    const cluster = new TeamCluster();
    for (const driver of ['overlay', 'bridge'])
      await cluster.as(LOCAL_ADMIN, 'network.create', { spec: { name: `all-${driver}`, driver } });
    await cluster.grant('network=all-*');
    const file = (hostname: string, more: string): string =>
      `services: {db: {image: a, hostname: "${hostname}", ${more}}}
networks: {all-overlay: {external: true}, all-bridge: {external: true}}`;
    const hostMode = 'ports: [{target: 80, published: 80, mode: host}]';
    await cluster.deployAs(DEPLOYER, file('db', hostMode));
    for (const more of ['ports: ["80:80"]', 'networks: [all-overlay]', 'networks: [all-bridge]'])
      for (const name of ['db', 'blog_db', 'api.example.com'])
        await cluster.denies(() => cluster.deployAs(DEPLOYER, file(name, more)), RegExp(`name=${name}$`));
    await cluster.deployAs(DEPLOYER, file('{{.Service.Name}}-{{.Task.Slot}}', 'ports: ["80:80"]'));
    await cluster.deployAs(LOCAL_ADMIN, file('db', 'ports: ["80:80"]'));
    await cluster.updateAs(DEPLOYER, 'shop_db', withImage);
  });

  test('a service is not created under a name that a stack with a shorter name waits to share with', async () => {
    const cluster = new TeamCluster();
    const spec = aSpec({ name: 'shop_spy' }, { shares: [{ kind: 'volumes', service: 'shop_eu_web' }] });
    await cluster.as(DEPLOYER, 'service.create', { spec });
    for (const caller of [LOCAL_ADMIN, OPERATOR, deployerOf('shop_eu')])
      await cluster.denies(
        () => cluster.deployAs(caller, PLAIN, 'shop_eu'),
        /would get the namespaces or volumes of shop_eu_web/,
      );
    await cluster.grant('service=shop_eu_web');
    await cluster.deployAs(deployerOf('shop_eu'), PLAIN, 'shop_eu');
  });

  test("another letter case does not make a neighbour's name free, because DNS ignores it", async () => {
    const cluster = new TeamCluster();
    await cluster.deployAs(LOCAL_ADMIN, PLAIN, 'shop_EU');
    const hostname = 'services: {a: {image: a, hostname: shop_eu_web, ports: ["80:80"]}}';
    await cluster.denies(() => cluster.deployAs(DEPLOYER, hostname), /name=shop_eu_web$/);
    await cluster.denies(
      () => cluster.deployAs(deployerOf('*eu'), PLAIN.replace('web:', 'db:'), 'shop_eu'),
      /has the prefix of another stack/,
    );
  });

  test('the pattern * does not reach an object whose stack label is empty', async () => {
    const cluster = new TeamCluster();
    await cluster.as(LOCAL_ADMIN, 'service.create', { spec: aSpec({ labels: { [STACK_LABEL]: '' } }) });
    await cluster.denies(
      () => cluster.as(deployerOf('*'), 'service.inspect', { ref: 'shop_web' }),
      /may not reach/,
    );
  });

  test("on a shared network stacks keep the same short name, but cannot take a neighbour's other names", async () => {
    const cluster = new TeamCluster();
    await cluster.as(LOCAL_ADMIN, 'network.create', { spec: { name: 'proxy' } });
    const joining = (name: string, aliases = ''): string =>
      `services: {${name}: {image: a, networks: {proxy: {aliases: [${aliases}]}}}}\nnetworks: {proxy: {external: true}}`;
    await cluster.deployAs(LOCAL_ADMIN, joining('web', 'auth'), 'blog');
    await cluster.as(LOCAL_ADMIN, 'service.create', {
      spec: aSpec({ name: 'gate', labels: {} }, { networks: [{ target: 'proxy' }] }),
    });
    await cluster.grant('network=proxy');
    for (const text of [
      joining('gate'),
      joining('auth'),
      joining('app', 'web'),
      joining('app', 'AUTH'),
      joining('app', 'web.1'),
      joining('app', 'next_db'),
      // A selector service's name would win over the neighbour's short name.
      joining('web').replace('image: a', 'x-selector: a=b'),
    ])
      await cluster.denies(
        () => cluster.deployAs(DEPLOYER, text),
        /could answer for another name on network proxy/,
      );
    await cluster.deployAs(DEPLOYER, joining('web', 'store, shop_www'));
  });
});
