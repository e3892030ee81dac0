/** Which paths `up` takes for a project's data, and how every checkout finds data that has moved. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import { withDirectories, withMovedDirectories } from '../../../../src/projects/binds/directories.ts';
import { asVolumes } from '../../../../src/model/volumes/directories.ts';
import { loadStack } from '../../../../src/stacks/compose/load-stack.ts';
import { makeNode } from '../../../support/fixtures/planner.ts';
import { exportStack } from '../../../../src/stacks/compose/export/export-stack.ts';

const nodes = ['n1', 'n2'].map((id) =>
  makeNode(id, { description: { hostname: id, featureLevel: LEVEL_0_4 } }),
);

function up(
  volumes: string,
  { directory = '/srv/shop', home = '/home/ann', moved = [], nodeId = 'n2' } = {},
) {
  const text = `services: { db: { image: db, volumes: [${volumes}], deploy: { placement: { constraints: [node.id==n1] } } } }
volumes: { bound: { driver_opts: { type: none, o: bind, device: "\${PWD}/bound" } } }`;
  const loaded = loadStack({
    stack: 'shop',
    isProject: true,
    sources: [{ file: 'compose.yaml', text }],
    environment: (name) => (name === 'PWD' ? directory : undefined),
    directory,
    home,
  });
  const directories = moved.map((one) => ({ directory: one, nodeId, hasMoved: true }));
  const kindOf = (path: string) =>
    path.endsWith('.db') ? 'file' : path.endsWith('repo') ? 'other' : 'directory';
  const facts = { inventory: { nodes: [], directories }, nodes, local: 'n1', kindOf };
  const { plan } = withMovedDirectories(loaded, facts);
  const services = withDirectories(plan, facts);
  const [{ task, volumePolicies }] = services;
  const away = asVolumes(task).container.mounts.map(({ source, volume }) =>
    [source, volume?.subpath ?? []].flat().join(' '),
  );
  return { services, volumePolicies, away, binds: plan.binds, directories: task.placement.directories };
}

const FORMS = './data:/a, ./data/sub:/b:ro, "${PWD}/abs/:/c", ../out:/d, ~/own:/e, bound:/f, ./app.db:/g';

test('every form of a written path gets a name', () => {
  assert.deepEqual(up(FORMS).away, [
    'shop_bind.data',
    'shop_bind.data sub',
    'shop_bind.abs',
    'shop_bind._2e__2e_.out',
    'shop_bind._7e_.own',
    'shop_bound',
    'shop_bind.app_2e_db file',
  ]);
});

test('the system, source trees, sockets, other host paths and what is only read get none', () => {
  for (const source of ['/', '.', '..', './repo', '~', '~/.ssh', './app.sock', '../../etc', '/srv/media'])
    assert.equal(up(`"${source}:/a"`).directories, undefined, source);
  assert.equal(up('./conf:/a:ro').directories, undefined);
});

test('after a move, another checkout deploys the same directories, and creates none', () => {
  const first = up(FORMS);
  const second = up(FORMS, { directory: '/opt/ci/1/shop', home: '/home/bob', moved: first.directories });
  assert.deepEqual([second.away, second.directories, second.binds], [first.away, first.directories, []]);
});

test('a new bind above or below a moved directory shows its data', () => {
  const options = { directory: '/opt/shop', moved: up('./data:/a').directories };
  assert.deepEqual(up('.:/app', options).away, ['/opt/shop', 'shop_bind.data']);
  assert.deepEqual(up('./data/sub:/a', options).away, ['shop_bind.data sub']);
  assert.throws(() => up('./data:/a', { ...options, nodeId: 'gone' }), /volume restore shop_bind.data/);
});

test('a mount states the policy of its directory or anonymous volume', () => {
  const mounts = [
    'type: bind, source: ./data, target: /a',
    'type: bind, source: /srv/media, target: /b',
    'type: volume, target: /c',
  ];
  const { services, volumePolicies } = up(mounts.map((one) => `{ ${one}, x-copies: { count: 1 } }`).join());
  assert.deepEqual(
    volumePolicies.map(({ source }) => source),
    ['shop_bind.data', 'shop_bind..srv.media', 'shop_db:/c'],
  );
  assert.equal(
    exportStack({ name: 'shop', services, networks: [], configs: [] }).text.match(/x-copies/g).length,
    3,
  );
  assert.doesNotThrow(() =>
    up('{ type: bind, source: /srv/a, target: /a, read_only: true, x-backup: true }'),
  );
  assert.throws(() => up('{ type: tmpfs, target: /a, x-backup: { to: offsite } }'), /keeps no data/);
});
