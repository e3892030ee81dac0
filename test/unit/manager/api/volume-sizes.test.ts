import assert from 'node:assert/strict';
import { test } from 'node:test';
import { measureVolumes } from '../../../../src/manager/api/volumes/measure.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { VolumeRig } from '../../../support/fixtures/volume-controller.ts';

test('a volume that its busy node does not count in time keeps its last size for a while', async () => {
  const { view } = await VolumeRig.start(undefined, ['data']);
  let answers: object[] = [];
  const connection = { openStream: () => answers };
  const sizesAt = async (minutes: number, sizeBytes: number | null | 'no answer'): Promise<number[]> => {
    answers =
      sizeBytes === 'no answer'
        ? []
        : [{ result: { volumes: [{ name: 'data', sizeBytes }], freeBytes: null } }];
    const context = {
      view,
      caller: LOCAL_ADMIN,
      connectionOf: () => connection,
      nowMs: () => minutes * 60_000,
    };
    const sizes = await measureVolumes(context as never, { name: null }, new AbortController().signal);
    return sizes.map((one) => one.sizeBytes);
  };
  assert.deepEqual(await sizesAt(0, null), []);
  assert.deepEqual(await sizesAt(0, 10), [10]);
  assert.deepEqual(await sizesAt(1, 20), [20]);
  assert.deepEqual(await sizesAt(2, null), [20]);
  assert.deepEqual(await sizesAt(5, 'no answer'), [20]);
  assert.deepEqual(await sizesAt(7, null), []);
});
