import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import type { CommandRunner } from '../../../src/network/kernel/commands.ts';
import { detectCapabilities, type NetworkCapabilities } from '../../../src/network/capabilities.ts';
import { Wireguard } from '../../../src/network/wireguard.ts';

/** Probes a host on which every command succeeds, except that `slow` times out the first `times` times. */
function detect(slow: string, times: number): Promise<NetworkCapabilities> {
  let left = times;
  const commands: CommandRunner = async (argv) => {
    if (argv.join(' ').startsWith(slow) && left-- > 0) throw new SwarmdError('TIMEOUT', 'too slow');
    return { exitCode: 0, stdout: '[]', stderr: '' };
  };
  const facts = { isRoot: true, hasEngine: true, address: '192.0.2.1', vxlanPort: 4790 };
  return detectCapabilities(facts, commands, new AbortController().signal);
}

test('a command that is slow at boot costs the node no network feature', async () => {
  const complete = await detect('nft', 0);
  assert.deepEqual([complete.mode, complete.missing], ['overlay', []]);
  for (const slow of ['nft', 'ip link add', 'ip -j addr'])
    assert.deepEqual(await detect(slow, 2), complete, slow);
});

test('an nft that always hangs leaves the node running without rules for services', async () => {
  const { mode, features, missing } = await detect('nft', Infinity);
  assert.deepEqual([mode, features, missing], ['overlay', null, ['no rules for services: too slow']]);
});

test('no command that always times out makes the probes fail', async () => {
  for (const slow of ['ip -V', 'bridge', 'ip link', 'ip -j addr', 'ip -batch', 'modprobe', 'sysctl'])
    await assert.doesNotReject(detect(slow, Infinity), slow);
  const commands: CommandRunner = async (argv) => {
    if (argv[1] === 'show') throw new SwarmdError('TIMEOUT', 'too slow');
    return { exitCode: 0, stdout: '', stderr: '' };
  };
  assert.notEqual(await Wireguard.detect(commands, new AbortController().signal), null);
});
