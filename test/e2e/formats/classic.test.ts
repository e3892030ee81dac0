/**
 * The classic examples of Swarm, Kubernetes and Marathon run as they are on three hosts, with the right placement,
 * names and order. So does shop.yaml.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { busyboxEntries, importImage, rootEntries } from '../../../examples/voting/lib/node-image.ts';
import type { Task } from '../../../src/model/objects.ts';
import { casesPath } from '../../support/shared-data.ts';
import { startEngineCluster } from '../lib/engine-cluster.ts';
import { makeTestBed, type TestBed } from '../lib/hosts.ts';
import { eventually, TrialCluster } from './trial-cluster.ts';

const cases = casesPath('classic');
const NODES = [
  { name: 'node-1', rack: 'rack-1', zone: 'east' },
  { name: 'node-2', rack: 'rack-7', zone: 'east' },
  { name: 'node-03', rack: 'rack-2', zone: 'west' },
];
/** The Marathon app takes port 80 of its node. */
const ROUTER_PORT = 8080;

let bed: TestBed;
let cluster: TrialCluster;
const usedFiles = new Set<string>();

function file(name: string): string {
  usedFiles.add(name);
  return join(cases ?? '', name);
}

function constraintFiles(...operators: string[]): string[] {
  return operators.map((operator) => file(`marathon-constraint-${operator}.json`));
}

/** The names of the tasks' nodes in the order of {@link NODES}, once for each task that has one. */
function nodesOf(tasks: readonly Task[]): string[] {
  return NODES.flatMap(({ name }, index) =>
    tasks.filter(({ nodeId }) => nodeId === cluster.nodes[index]?.id).map(() => name),
  );
}

async function runsOn(service: string, nodes: readonly string[]): Promise<void> {
  assert.deepEqual(nodesOf(await cluster.ready(service, nodes.length)), nodes, service);
}

/** Waits until the scheduler has refused one task of a service. */
async function oneTaskWaits(service: string): Promise<void> {
  await eventually(`a task of ${service} without a node`, async () => {
    const waiting = (await cluster.wanted(service)).filter(({ nodeId }) => nodeId === '');
    assert.equal(waiting.length, 1);
    assert.match(JSON.stringify(waiting[0]?.status), /no suitable node/);
  });
}

function addressesOf(tasks: readonly Task[]): string[] {
  return tasks.map(({ networks }) => networks[0]?.address.split('/')[0] ?? '').toSorted();
}

async function responds(caller: Task | undefined, url: string, body: string): Promise<void> {
  await eventually(url, async () =>
    assert.equal(await cluster.sh(caller, `timeout 5 wget -qO- ${url}`), body),
  );
}

async function respondsOutside(url: string, body: string, args: readonly string[] = []): Promise<void> {
  await eventually(url, async () => assert.equal((await bed.client.fetch(url, { args })).body.trim(), body));
}

/** The lines of commands.txt as arguments of swarmd: Docker's, and the equivalents of the other two. */
function commandLines(): string[][] {
  const lines = readFileSync(file('commands.txt'), 'utf8').matchAll(/^(?:docker|# +is: swarmd) (.+)$/gm);
  return [...lines].map(([, line = '']) =>
    line.split(' ').map((word) => (word.endsWith('.yml') ? file(word) : word.replaceAll("'", ''))),
  );
}

async function startCluster(): Promise<void> {
  bed = await makeTestBed({ hosts: NODES.length });
  await Promise.all(bed.hosts.map((host, index) => host.run(['hostname', NODES[index]?.name ?? ''])));
  cluster = new TrialCluster(await startEngineCluster(bed.hosts, []));
  // The examples' commands ignore SIGTERM, and each stop would take the whole grace period.
  const settings = { command: ['sh'], environment: { PATH: '/bin' }, stopSignal: 'SIGKILL' };
  const entries = [...rootEntries(), ...busyboxEntries()];
  await Promise.all([
    ...cluster.nodes.flatMap(({ engine }) =>
      ['1', '2'].map((version) =>
        importImage(
          engine.socketPath,
          `bb:${version}`,
          [...entries, { kind: 'text', path: 'version', text: version }],
          settings,
        ),
      ),
    ),
    ...NODES.map(({ name, rack, zone }) =>
      cluster.swarmd(
        'node',
        'update',
        `--label-add=rack_id=${rack}`,
        `--label-add=org.example.zone=${zone}`,
        name,
      ),
    ),
    cluster.swarmd('swarm', 'update', `--http-port=${ROUTER_PORT}`),
  ]);
}

describe('the classic examples', { skip: cases === null }, () => {
  before(startCluster);
  after(() => bed.remove());

  test('a role reserves a node, and UNIQUE, GROUP_BY and MAX_PER wait for it', async () => {
    await cluster.swarmd('node', 'update', '--taint-add', 'role=slave_public', 'node-2');
    await Promise.all([
      cluster.deploy('edge', file('marathon-app.json')),
      cluster.deploy('limits', ...constraintFiles('unique', 'group-by', 'max-per')),
      cluster.deploy('lamp', file('kubernetes-pod.yaml')),
    ]);
    await runsOn('edge_porch', ['node-2']);
    await runsOn('limits_placed-unique', ['node-1', 'node-03']);
    await runsOn('limits_placed-group-by', ['node-1', 'node-03']);
    await runsOn('limits_placed-max-per', ['node-1', 'node-1', 'node-03', 'node-03']);
    await cluster.swarmd('service', 'scale', '-d', 'limits_placed-unique=3', 'limits_placed-max-per=5');
    for (const name of ['unique', 'group-by', 'max-per']) await oneTaskWaits(`limits_placed-${name}`);
    await oneTaskWaits('lamp_lamp');

    await cluster.swarmd('node', 'update', '--taint-rm', 'role', 'node-2');
    await runsOn('limits_placed-unique', ['node-1', 'node-2', 'node-03']);
    await runsOn('limits_placed-group-by', ['node-1', 'node-2', 'node-03']);
    await runsOn('limits_placed-max-per', ['node-1', 'node-1', 'node-2', 'node-03', 'node-03']);
  });

  describe('side by side', { concurrency: true }, () => {
    test('each command line does what it says, and the nodeSelector follows the label', async () => {
      const inWest = (tasks: readonly Task[]) => nodesOf(tasks).filter((name) => name === 'node-03').length;
      const checks: (() => Promise<void>)[] = [
        async () =>
          assert.match(await cluster.swarmd('node', 'inspect', 'node-03'), /"org.example.server": "db"/),
        () => runsOn('ledger', ['node-03']),
        async () => assert.equal(inWest(await cluster.ready('porch', 12)), 6),
        async () => {
          await eventually('50 placed tasks', async () => {
            assert.equal(nodesOf(await cluster.wanted('porch')).length, 50);
          });
          assert.equal(inWest(await cluster.wanted('porch')), 25);
          // Starting them all would take longer than the rest of this file.
          await cluster.swarmd('service', 'scale', '-d', 'porch=12');
        },
        async () => {
          for (const name of ['reader', 'store', 'gate']) await runsOn(`trio_${name}`, ['node-1']);
          const [[reader], [gate]] = await Promise.all([
            cluster.wanted('trio_reader'),
            cluster.wanted('trio_gate'),
          ]);
          const namespace = 'readlink /proc/self/ns/net';
          assert.equal(await cluster.sh(reader, namespace), await cluster.sh(gate, namespace));
        },
        async () => {
          await cluster.ready('my_ledger', 5);
          const { spec } = await cluster.manager.call('service.inspect', { ref: 'my_ledger' });
          assert.partialDeepStrictEqual(spec.rollback, {
            parallelism: 2,
            monitorMs: 20_000,
            maxFailureRatio: 0.2,
          });
        },
        async () => assert.equal(nodesOf(await cluster.ready('porch', 6)).length, 6),
        () => runsOn('lamp_lamp', ['node-03']),
        async () => {
          for (const task of await cluster.ready('porch', 6))
            assert.equal(await cluster.sh(task, 'cat /version'), '2');
        },
      ];
      const lines = commandLines();
      assert.equal(lines.length, checks.length);
      for (const [index, line] of lines.entries()) {
        await cluster.swarmd(...line, ...(line.includes('porch=50') ? ['--detach'] : []));
        await checks[index]?.();
      }
    });

    test('CLUSTER, LIKE and UNLIKE choose by the attribute', async () => {
      await cluster.deploy('racks', ...constraintFiles('cluster', 'like', 'unlike'));
      await runsOn('racks_placed-cluster', ['node-1', 'node-1']);
      await runsOn('racks_placed-like', ['node-1', 'node-03']);
      await runsOn('racks_placed-unlike', ['node-1', 'node-03']);
    });

    test('the Marathon app serves at its host port, and has its Mesos-DNS name', async () => {
      const [porch] = await cluster.ready('edge_porch', 1);
      const hostname = await cluster.sh(porch, 'hostname');
      await respondsOutside(`http://${cluster.nodeOf(porch).host.address}/`, hostname);
      await responds(porch, 'http://porch.marathon.mesos/', hostname);
    });

    test("the group's front end starts after its storage, and finds it by Mesos-DNS names", async () => {
      await cluster.deploy('market', file('marathon-group.json'));
      for (const frontName of ['shop', 'till']) {
        const [front] = await cluster.ready(`market_market-front-${frontName}`, 1);
        for (const storageName of ['papers', 'tables']) {
          const [storage] = await cluster.ready(`market_market-storage-${storageName}`, 1);
          assert.ok((await cluster.startedAt(front)) > (await cluster.startedAt(storage)));
          await eventually(`the name of ${storageName}`, async () => {
            const addresses = await cluster.resolve(front, `${storageName}-storage-market.marathon.mesos`);
            assert.deepEqual(addresses, [cluster.nodeOf(storage).host.address]);
          });
        }
      }
    });

    test("Marathon's pods run as processes, and as containers on their node's network", async () => {
      await cluster.deploy('pods', file('marathon-pod.json'), file('marathon-pod-image.json'));
      const processes = await cluster.ready('pods_hammock', 2);
      for (const task of processes)
        assert.ok(
          cluster
            .nodeOf(task)
            .daemon.taskProcesses()
            .some(({ taskId }) => taskId === task.id),
        );
      const boxed = await cluster.ready('pods_hammock-boxed', 2);
      for (const task of boxed)
        assert.ok((await cluster.sh(task, 'ip -o addr')).includes(` ${cluster.nodeOf(task).host.address}/`));
      await eventually('the name of the pod', async () => {
        const nodes = new Set(processes.map((task) => cluster.nodeOf(task).host.address));
        assert.deepEqual(await cluster.resolve(boxed[0], 'hammock.marathon.mesos'), [...nodes].toSorted());
      });
    });

    test("the Service leads to the ReplicationController's pod, and to none of the Deployment", async () => {
      await cluster.deploy(
        'kube',
        ...['deployment', 'rc', 'service'].map((kind) => file(`kubernetes-${kind}.yaml`)),
      );
      const [ledger] = await cluster.ready('kube_ledger-main', 1);
      const hostname = await cluster.sh(ledger, 'hostname');
      for (const porch of await cluster.ready('kube_porch-deployment', 3)) {
        await responds(porch, 'http://ledger-main.default.svc.cluster.local:6379/', hostname);
        const script = `for host in ledger-main ledger-main.default $LEDGER_MAIN_SERVICE_HOST ledger-main; do
          wget -qO- http://$host:$LEDGER_MAIN_SERVICE_PORT/; done`;
        assert.deepEqual((await cluster.sh(porch, script)).split('\n'), Array(4).fill(hostname));
      }
    });

    describe('shop.yaml', { concurrency: false }, () => {
      const PAGE = 'hello from 1000';
      let web: Task | undefined;
      let stranger: Task | undefined;
      let stores: Task[];

      before(async () => {
        await cluster.deploy('shop', join(import.meta.dirname, 'shop.yaml'));
        [web] = await cluster.ready('shop_web', 1);
        [stranger] = await cluster.ready('shop_stranger', 1);
        stores = await cluster.ready('shop_store', 2);
      });

      test("the init container's page is served at the Service's port, its node port and its Ingress", async () => {
        await responds(stranger, 'http://web/', PAGE);
        for (const { address } of bed.hosts) {
          await respondsOutside(`http://${address}:30080/`, PAGE);
          await respondsOutside(`http://${address}:${ROUTER_PORT}/`, PAGE, ['-H', 'Host: shop.test']);
        }
      });

      test("the pod has its user, the ConfigMap's files and the Secret's variable, which no spec shows", async () => {
        assert.equal(await cluster.sh(web, 'echo $(id -u) $(stat -c %g /site)'), '1000 2000');
        assert.equal(await cluster.sh(web, 'cd /etc/pages; grep . *'), 'farewell:goodbye\ngreeting:hello');
        assert.equal(await cluster.sh(web, 'echo "$PASSWORD"'), 'correct horse');
        assert.doesNotMatch(await cluster.swarmd('service', 'inspect', 'shop_web'), /correct horse/);
      });

      test("the StatefulSet's members start in order, and each has its name", async () => {
        assert.ok((await cluster.startedAt(stores[1])) > (await cluster.startedAt(stores[0])));
        for (const name of ['store-0', 'store-1']) await responds(web, `http://${name}.store:7000/`, name);
        await eventually('the headless name', async () => {
          assert.deepEqual(
            await cluster.resolve(web, 'store.default.svc.cluster.local'),
            addressesOf(stores),
          );
        });
      });

      test('the NetworkPolicy denies the pod that it does not name', async () => {
        const calls = addressesOf(stores).map(
          (address) => `timeout 2 wget -qO- http://${address}:7000/ 2>&-`,
        );
        const script = `(${calls.join(' & ')} & wait) 2>&- | grep -c store || :`;
        assert.equal(await cluster.sh(web, script), '2');
        assert.equal(await cluster.sh(stranger, script), '0');
      });

      test('the hooks run after the start and before the stop', async () => {
        assert.equal(await cluster.sh(web, 'cat /site/hook'), 'started');
        await cluster.sh(stores[0], 'test ! -e /data/left');
        await cluster.swarmd('service', 'scale', '-d', 'shop_web=0');
        await eventually('the call of the stop hook', async () => {
          assert.equal(await cluster.sh(stores[0], 'cat /data/left'), 'left');
        });
      });
    });
  });

  test('no example was left out', () => {
    assert.deepEqual([...usedFiles].toSorted(), readdirSync(cases ?? '').toSorted());
  });
});
