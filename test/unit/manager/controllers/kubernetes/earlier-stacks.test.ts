/** Stacks that a client has translated, as one of 0.2.0 does, and whose objects are stored later. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { readManifests } from '../../../../../src/stacks/formats/detect.ts';
import { loadManifests } from '../../../../../src/stacks/formats/load.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { startManifestCli, textOf } from '../../../../support/fixtures/manifest-cli.ts';

async function start(t: TestContext, objects: readonly object[]) {
  const site = await startManifestCli(t);
  const files = readManifests([{ file: 'old.yaml', text: textOf(objects) }]) ?? assert.fail();
  await site.deployTranslated(loadManifests(files, 'shop', undefined, 7));
  return site;
}

test('one file does not strip an optional Secret, and kubectl starts no second workload', async (t) => {
  const pod = podSpec({ envFrom: [{ secretRef: { name: 'login', optional: true } }] });
  const web = workload('Deployment', 'web', {}, pod);
  const files = [web, object('Secret', 'login', { stringData: { PW: 'a' } })];
  const { deploy, put, service } = await start(t, files);
  assert.match((await deploy([web], 'shop', 1)).stderr, /shop_web would lose secrets or configs/);
  await assert.rejects(put(web, 'default', 'create'), /runs as the service shop_web, .* stack shop once/);
  await deploy(files);
  await put(web);
  assert.equal(service('shop_web').specVersion, 1);
});

test('a Job runs again for a changed template, and not for a changed ConfigMap or Secret', async (t) => {
  const envFrom = [{ configMapRef: { name: 'app' } }, { secretRef: { name: 'app' } }];
  const seed = (image: string) => workload('Job', 'seed', {}, podSpec({ image, envFrom }));
  const settings = (A: string) => [
    object('ConfigMap', 'app', { data: { A } }),
    object('Secret', 'app', { stringData: { B: A } }),
  ];
  const { deploy, service } = await start(t, [seed('app:1'), ...settings('1')]);
  await deploy([seed('app:1'), ...settings('1')]);
  await deploy(settings('2'));
  await deploy([seed('app:1'), ...settings('3')], '--prune shop');
  assert.equal(service('shop_seed').jobIteration, undefined);
  await deploy([seed('app:2')]);
  assert.equal(service('shop_seed').jobIteration, 1);
});
