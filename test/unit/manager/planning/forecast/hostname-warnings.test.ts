/** A host name that some task may resolve on the ingress network is reported. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SUPPORTED_FEATURE_LEVEL } from '../../../../../src/base/feature-level.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

test('a published host name warns once if it is a template, or newer than a published peer', async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const deploy = async (hostname: string): Promise<string> => {
    const back = `{image: a, ports: ["81:80"], hostname: "${hostname}"}`;
    const file = `services: {front: {image: a, ports: ["80:80"]}, back: ${back}}`;
    const { warnings } = await cluster.apply(target(file));
    await cluster.run(2);
    return warnings.join();
  };
  assert.equal(await deploy('one'), '');
  assert.match(await deploy('two'), /^running tasks .* shop_back .* --force SERVICE$/);
  assert.equal(await deploy('two'), '');
  assert.match(await deploy('b{{.Task.Slot}}'), /shop_back .* use its service name$/);
});

test('so do the host names of published replicas with an identity, and one that joins the network of a peer', async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const deploy = async (network: string): Promise<string> => {
    const db = '{image: a, ports: ["80:80"], deploy: {replicas: 2, x-identity: parallel}}';
    const back = `{image: a, ports: ["81:80"], hostname: one, networks: [${network}]}`;
    const { warnings } = await cluster.apply(
      target(`{services: {db: ${db}, back: ${back}}, networks: {other: {}}}`),
    );
    await cluster.run(2);
    return warnings.join();
  };
  assert.match(await deploy('other'), /^tasks .* shop_db .* use its service name$/);
  assert.equal(await deploy('other'), '');
  assert.match(await deploy('default'), /^running tasks .* shop_back .* --force SERVICE$/);
});

test('in a project it warns only if another service has the same host name', async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const deploy = async (stack: string): Promise<string> => {
    const back =
      '{image: a, ports: [80], hostname: "b{{.Task.Slot}}", deploy: {labels: {swarmd.project: "true"}}}';
    const networks = '{default: {labels: {swarmd.project: "true"}}}';
    const file = `{services: {front: {image: a, ports: [80]}, back: ${back}}, networks: ${networks}}`;
    return (await cluster.apply(target(file, {}, stack))).warnings.join();
  };
  assert.equal(await deploy('shop'), '');
  assert.match(await deploy('copy'), /copy_back .* use its service name$/);
});
