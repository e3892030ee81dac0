import assert from 'node:assert/strict';
import { test } from 'node:test';
import { executablePlatforms } from '../../../../../src/model/placement/platform.ts';
import { checkPlatform } from '../../../../../src/worker/runtime/docker/image-platform.ts';
import { makeTask } from '../../../../support/fixtures/worker.ts';

const platform = { os: 'linux', architecture: 'x86_64' };

/** Each image is named after its architecture. */
function check(
  image: string,
  { marks = { update: { startedAt: 1 } } as object, earlier = ['amd64'], emulates = [] as string[] } = {},
) {
  const task = { ...makeTask({ container: { image } }), ...marks };
  return checkPlatform(task, {
    ofImage: async (architecture) => ({ os: 'linux', architecture }),
    executable: async () => executablePlatforms({ platform, emulates }),
    earlierImages: async () => earlier,
  });
}

test('an update is rejected if the node cannot execute its image', async () => {
  await assert.rejects(check('arm64'), /is for linux\/arm64, but this node is linux\/amd64; build it/);
  await assert.rejects(check('arm64', { marks: { origin: { kind: 'ended', state: 'rejected' } } }));
  for (const image of ['amd64', '386', '']) assert.equal(await check(image), null);
  assert.equal(await check('arm64', { emulates: ['aarch64'] }), null);
});

test('a foreign image may try if nothing stops for it, or if the service has had such an image', async () => {
  for (const options of [
    { marks: {} },
    { marks: { origin: { kind: 'ended', state: 'failed' } } },
    { earlier: ['amd64', 'arm64'] },
  ])
    assert.match((await check('arm64', options)) ?? '', /is for linux\/arm64/);
});
