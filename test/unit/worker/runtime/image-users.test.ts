import assert from 'node:assert/strict';
import { test } from 'node:test';
import { imageUser, isRootUser } from '../../../../src/worker/runtime/docker/storage/users.ts';

test("a container's user is looked up in the image's files", () => {
  const ids = (user: string) =>
    imageUser(user, 'root:x:0:0::/:/bin/sh\nnode:x:1000:1001::/:/bin/sh\n', 'staff:x:50:\n');
  assert.deepEqual(['node', 'node:staff', 'node:7', '33:staff', 'nobody'].map(ids), [
    { uid: 1000, gid: 1001 },
    { uid: 1000, gid: 50 },
    { uid: 1000, gid: 7 },
    { uid: 33, gid: 50 },
    null,
  ]);
  assert.deepEqual(['', '0:5', 'root', 'rooty', '01'].map(isRootUser), [true, true, true, false, false]);
});
