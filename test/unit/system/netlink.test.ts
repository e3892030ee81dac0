import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { loadLibc } from '../../../src/system/libc.ts';
import {
  NETLINK_ROUTE,
  NetlinkSocket,
  NetlinkWriter,
  readAttributes,
  readText,
} from '../../../src/system/netlink.ts';

const RTM_GETLINK = 18;
const IFLA_IFNAME = 3;
const ENODEV = 19;

function open(): NetlinkSocket {
  const library = loadLibc();
  assert.ok(library !== null, 'the Node of the project on Linux has it');
  return new NetlinkSocket(library, NETLINK_ROUTE);
}

test('a message carries its length, and attributes are aligned to four bytes', () => {
  const writer = new NetlinkWriter();
  writer.message(0x12, 0x300, Buffer.from([7, 0, 0, 0]), 5).text(3, 'lo');
  writer.message(0x13, 0x4, Buffer.alloc(4)).nest(18, () => writer.u32(1, 0x01020304).u32(2, 0x04030201));
  assert.equal(
    writer.bytes.toString('hex'),
    [
      '1c000000' + '1200' + '0103' + '05000000' + '00000000' + '07000000' + '0700' + '0300' + '6c6f0000',
      '28000000' + '1300' + '0500' + '00000000' + '00000000' + '00000000',
      '1400' + '1280' + '0800' + '0100' + '04030201' + '0800' + '0200' + '01020304',
    ].join(''),
  );
});

test('written attributes are read back, also after the buffer has grown', () => {
  const writer = new NetlinkWriter().message(1, 0, Buffer.alloc(0));
  const value = Buffer.alloc(5_001, 'x');
  writer.nest(2, () => writer.bytesOf(1, value).text(2, 'end'));
  const inner = readAttributes(readAttributes(writer.bytes, 16).get(2));
  assert.deepEqual(inner.get(1), value);
  assert.equal(readText(inner.get(2)), 'end');
  for (let value = 0; value < 5_000; value++) writer.u32(3, value).u32(4, 2 * value);
  const outer = readAttributes(writer.bytes, 16);
  assert.deepEqual([outer.get(3)?.readUInt32LE(0), outer.get(4)?.readUInt32LE(0)], [4_999, 9_998]);
  assert.equal(writer.bytes.readUInt32LE(0), writer.length);
});

test('malformed attributes stop the parser', () => {
  assert.equal(readAttributes(Buffer.from([0, 0, 1, 0, 9, 9])).size, 0);
  assert.equal(readAttributes(undefined).size, 0);
  assert.equal(readText(undefined), '');
});

test('the kernel dumps its links, and reports the errno of a rejected request', () => {
  const socket = open();
  try {
    const links = socket.dump(RTM_GETLINK, Buffer.alloc(16));
    const names = links.map(({ body }) => readText(readAttributes(body, 16).get(IFLA_IFNAME)));
    assert.ok(names.includes('lo'), names.join());
    const nobody = Buffer.alloc(16);
    nobody.writeInt32LE(2 ** 30, 4);
    assert.throws(
      () => socket.request(RTM_GETLINK, nobody),
      (error) => error instanceof SwarmdError && error.details['errno'] === ENODEV,
    );
    // The error leaves no stale reply for the next request.
    assert.equal(socket.dump(RTM_GETLINK, Buffer.alloc(16)).length, links.length);
  } finally {
    socket.close();
  }
});
