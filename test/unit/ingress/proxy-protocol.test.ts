import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proxyHeader } from '../../../src/ingress/proxy-protocol.ts';

const end = (address: string, port: number): { address: string; port: number } => ({ address, port });

test('v1 and v2 headers match the specification', () => {
  const mapped = proxyHeader('v1', end('::ffff:192.168.0.1', 56_324), end('::ffff:192.168.0.11', 443));
  assert.equal(mapped.toString(), 'PROXY TCP4 192.168.0.1 192.168.0.11 56324 443\r\n');
  const six = proxyHeader('v1', end('2001:db8::1', 1), end('2001:db8::2', 2));
  assert.equal(six.toString(), 'PROXY TCP6 2001:db8::1 2001:db8::2 1 2\r\n');
  assert.equal(
    proxyHeader('v2', end('192.168.0.1', 258), end('10.0.0.2', 80)).toString('hex'),
    `0d0a0d0a000d0a515549540a2111000cc0a800010a00000201020050`,
  );
  const binary = proxyHeader('v2', end('2001:db8::1', 1), end('::1', 2));
  assert.equal(binary.length, 16 + 36);
  assert.equal(binary.subarray(12, 16).toString('hex'), '21210024');
});

test('invalid endpoints are encoded as unknown', () => {
  for (const [source, destination] of [
    ['', '10.0.0.1'],
    ['10.0.0.1', '::1'],
  ] as const) {
    const ends = [end(source, 1), end(destination, 2)] as const;
    assert.equal(proxyHeader('v1', ...ends).toString(), 'PROXY UNKNOWN\r\n');
    assert.equal(proxyHeader('v2', ...ends).toString('hex'), '0d0a0d0a000d0a515549540a21000000');
  }
});
