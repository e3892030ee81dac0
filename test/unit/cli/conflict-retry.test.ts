/** Commands whose object changes between the read and the write. */
import assert from 'node:assert/strict';
import { beforeEach, describe, it } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { TestCli } from '../../support/cli.ts';

const STACK = 'services:\n  web:\n    image: IMAGE\n';

describe('concurrent modification of an object', () => {
  let cli: TestCli;
  beforeEach(async () => {
    cli = new TestCli();
    cli.stdin = STACK.replace('IMAGE', 'nginx:1');
    assert.equal((await cli.run('stack', 'deploy', '-c', '-', 'shop')).exitCode, 0);
  });

  /** The managers record an update's progress without changing the spec. */
  function progress(): void {
    const service = cli.api.service('shop_web');
    cli.api.put({ ...service, meta: cli.api.meta() });
  }

  /** Another client adds a label to the service. */
  function relabel(): void {
    const service = cli.api.service('shop_web');
    const spec = { ...service.spec, labels: { ...service.spec.labels, theirs: 'yes' } };
    cli.api.put({ ...service, meta: cli.api.meta(), spec, specVersion: service.specVersion + 1 });
  }

  it('service update and scale keep a concurrent change', async () => {
    cli.api.meddlers.set('service.update', relabel);
    const updated = await cli.run('service', 'update', '-d', '--label-add', 'ours=yes', 'shop_web');
    assert.equal(updated.exitCode, 0, updated.stderr);
    const { theirs, ours } = cli.api.service('shop_web').spec.labels;
    assert.deepEqual({ theirs, ours }, { theirs: 'yes', ours: 'yes' });
    cli.api.meddlers.set('service.update', relabel);
    const scaled = await cli.run('service', 'scale', '-d', 'shop_web=4');
    assert.equal(scaled.stdout, 'shop_web scaled to 4\n');
  });

  it('stack deploy continues if a concurrent deployment created a network first', async () => {
    const [network] = cli.api.networks;
    assert.ok(network !== undefined);
    assert.equal((await cli.run('stack', 'rm', 'shop')).exitCode, 0);
    cli.api.meddlers.set('network.create', () => {
      cli.api.networks.push(network);
      throw new SwarmdError('ALREADY_EXISTS', 'a network named shop_default exists');
    });
    cli.stdin = STACK.replace('IMAGE', 'nginx:1');
    const { exitCode, stderr } = await cli.run('stack', 'deploy', '-c', '-', 'shop');
    assert.equal(exitCode, 0, stderr);
    assert.deepEqual(cli.api.networks, [network]);
    assert.equal(cli.api.services.length, 1);
  });

  it('node update keeps a concurrent change', async () => {
    const [alpha] = cli.api.nodes;
    assert.ok(alpha !== undefined);
    const spec = { ...alpha.spec, labels: { theirs: 'yes' } };
    cli.api.meddlers.set('node.update', () =>
      cli.api.nodes.splice(0, 1, { ...alpha, spec, meta: cli.api.meta() }),
    );
    const { exitCode, stderr } = await cli.run('node', 'update', '--label-add', 'ours=yes', 'alpha');
    assert.equal(exitCode, 0, stderr);
    assert.deepEqual(cli.api.nodes[0]?.spec.labels, { theirs: 'yes', ours: 'yes' });
  });

  it('stack deploy and rollback ignore the progress of an update', async () => {
    cli.api.meddlers.set('service.deploy', progress);
    cli.stdin = STACK.replace('IMAGE', 'nginx:2');
    const deployed = await cli.run('stack', 'deploy', '-c', '-', 'shop');
    assert.equal(deployed.exitCode, 0, deployed.stderr);
    cli.api.meddlers.set('service.rollback', progress);
    assert.equal((await cli.run('service', 'rollback', '-d', 'shop_web')).exitCode, 0);
    assert.equal(cli.api.service('shop_web').spec.task.container.image, 'nginx:1');
  });

  it('stack deploy and rollback fail instead of overwriting a concurrent spec change', async () => {
    cli.api.meddlers.set('service.deploy', relabel);
    cli.stdin = STACK.replace('IMAGE', 'nginx:2');
    const deployed = await cli.run('stack', 'deploy', '-c', '-', 'shop');
    assert.equal(deployed.exitCode, 1);
    assert.match(deployed.stderr, /another client changed service shop_web/);
    assert.equal(cli.api.service('shop_web').spec.labels['theirs'], 'yes');
    await cli.run('service', 'update', '-d', '--image', 'nginx:3', 'shop_web');
    cli.api.meddlers.set('service.rollback', relabel);
    const rolledBack = await cli.run('service', 'rollback', '-d', 'shop_web');
    assert.match(rolledBack.stderr, /service shop_web was modified concurrently/);
    assert.equal(cli.api.service('shop_web').spec.task.container.image, 'nginx:3');
  });

  it('a stack that would change the mode of a service changes nothing', async () => {
    cli.stdin = `${STACK.replace('IMAGE', 'nginx:2')}    deploy: {mode: global}\n  api:\n    image: api\n`;
    const { exitCode, stderr } = await cli.run('stack', 'deploy', '-c', '-', 'shop');
    assert.equal(exitCode, 1);
    assert.match(stderr, /shop_web cannot change from replicated to global; .*swarmd service rm shop_web/);
    assert.equal(cli.api.services.length, 1);
  });
});
