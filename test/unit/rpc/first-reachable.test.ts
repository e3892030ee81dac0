import assert from 'node:assert/strict';
import { test } from 'node:test';
import { useFirstReachable } from '../../../src/rpc/first-reachable.ts';
import type { RpcConnection } from '../../../src/rpc/types.ts';
import { aConnection, peerOf } from '../../support/fixtures/manager.ts';

const { signal } = new AbortController();

/** Addresses are named after what they do. */
function network() {
  const ended: string[] = [];
  const connect = (address: string): Promise<RpcConnection> => {
    if (address === 'refused') return Promise.reject(new Error('refused'));
    const end = (): void => void ended.push(address);
    if (address !== 'silent') return Promise.resolve({ ...aConnection(peerOf(address)), close: end });
    return new Promise(() => {});
  };
  return { connect, ended };
}

const use = (_connection: RpcConnection, address: string): Promise<string> =>
  address === 'failing' ? Promise.reject(new Error('failing')) : Promise.resolve(address);

test('a silent address delays nothing, a failure leads to the next, and every connection is closed', async () => {
  const { connect, ended } = network();
  const addresses = ['silent', 'refused', 'failing', 'good', 'spare'];
  assert.equal(await useFirstReachable(addresses, connect, signal, use), 'good');
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(ended.sort(), ['failing', 'good', 'spare']);
});

test('an error that is not retryable ends the attempts', async () => {
  const attempt = useFirstReachable(['failing', 'good'], network().connect, signal, use, () => false);
  await assert.rejects(attempt, /failing/);
});

test("a manager's own error is reported rather than a failed dial", async () => {
  await assert.rejects(useFirstReachable(['failing', 'refused'], network().connect, signal, use), /failing/);
  await assert.rejects(useFirstReachable([], network().connect, signal, use), /no manager is known/);
});
