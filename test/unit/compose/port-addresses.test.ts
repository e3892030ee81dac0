import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { mergeHostIps, parsePortShort } from '../../../src/stacks/compose/service/ports.ts';

/** The addresses of each port that remains of these entries; `*` for all. */
function addresses(...entries: string[]): string[] {
  const ports = entries.flatMap((entry) => {
    const result = parsePortShort(entry);
    assert.ok(result.ok, entry);
    return result.value;
  });
  return mergeHostIps(ports).map(
    ({ hostIps = ['*'], publishedPort }) => `${hostIps.join('+')} ${publishedPort}`,
  );
}

describe('the address of a published port', () => {
  it('is kept in its canonical form, for every port of a range', () => {
    assert.deepEqual(addresses('127.0.0.1:80-81:80'), ['127.0.0.1 80', '127.0.0.1 81']);
    assert.deepEqual(addresses('127.0.0.1::80'), ['127.0.0.1 0']);
    for (const entry of ['[::1]:80:80', '::1:80:80', '[0:0:0:0:0:0:0:1]:80:80']) {
      assert.deepEqual(addresses(entry), ['::1 80']);
    }
  });

  it('is absent for the wildcards', () => {
    for (const entry of ['0.0.0.0:80:80', '[::]:80:80', '80:80'])
      assert.deepEqual(addresses(entry), ['* 80']);
  });

  it('must be an IP address', () => {
    for (const entry of ['localhost:80:80', '127.0.0:80:80', '[fe80::1%eth0]:80:80']) {
      const result = parsePortShort(entry);
      assert.match(result.ok ? '' : result.reason, /invalid IP address/, entry);
    }
  });

  it('is merged with those of other entries for the same port, unless one is a wildcard', () => {
    assert.deepEqual(addresses('[::1]:80:80', '127.0.0.1:80:80', '[::1]:80:80'), ['127.0.0.1+::1 80']);
    assert.deepEqual(addresses('127.0.0.1:80:80', '80:80'), ['* 80']);
    assert.deepEqual(addresses('80:80', '127.0.0.1:80:80'), ['* 80']);
    assert.deepEqual(addresses('127.0.0.1:80:80', '81:80'), ['127.0.0.1 80', '* 81']);
  });
});
