/**
 * Link-layer sockets (`AF_PACKET`, see packet(7)): frames of one EtherType, sent and received below the IP stack and
 * therefore below the host's firewall. They need root and the C library.
 */
import { SwarmdError } from '../../base/errors.ts';
import { SOCK_CLOEXEC, SOCK_DGRAM, SOCK_NONBLOCK, SOL_SOCKET, loadLibc } from '../../system/libc.ts';

/** An open socket. It receives from every device. */
export interface PacketSocket {
  /** Sends one frame to a MAC address. Returns false if the device does not exist or the kernel rejects the frame. */
  send(device: string, mac: string, payload: Buffer): boolean;
  /** Delivers the frames that are still queued, then closes the socket. */
  close(): void;
}

const AF_PACKET = 17;
const SO_RCVBUFFORCE = 33;
/** Holds a burst of full-sized frames while the event loop is busy. */
const RECEIVE_BUFFER_BYTES = 4 * 1024 * 1024;
const FRAME_BYTES_MAX = 65_536;
/** Frames read per event loop iteration, so that a flood cannot starve the loop. */
const FRAMES_PER_ITERATION_MAX = 4_096;
/** Size of `struct sockaddr_ll`. */
const LINK_ADDRESS_BYTES = 20;

const received = Buffer.allocUnsafeSlow(FRAME_BYTES_MAX);

/** The kernel's index of a network device; 0 if there is no such device. */
export function deviceIndex(device: string): number {
  return loadLibc()?.functions.if_nametoindex(Buffer.from(`${device}\0`)) ?? 0;
}

/** Opens a socket. The payload given to `onFrame` is valid only during the call. Throws UNAVAILABLE. */
export function openPacketSocket(etherType: number, onFrame: (payload: Buffer) => void): PacketSocket {
  const library = loadLibc();
  if (library === null) throw new SwarmdError('UNAVAILABLE', 'packet sockets need the C library');
  const { functions } = library;
  const networkOrder = ((etherType & 0xff) << 8) | (etherType >> 8);
  const fd = functions.socket(AF_PACKET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, networkOrder);
  if (fd < 0) throw new SwarmdError('UNAVAILABLE', `cannot open a packet socket (errno ${library.errno()})`);
  functions.setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, Int32Array.of(RECEIVE_BUFFER_BYTES), 4);
  const drain = (): void => {
    for (let count = 0; count < FRAMES_PER_ITERATION_MAX; count++) {
      const length = functions.read(fd, received, BigInt(received.length));
      if (length < 0) return;
      onFrame(received.subarray(0, length));
    }
  };
  const stopReading = library.onReadable(fd, drain);
  let isOpen = true;
  return {
    send(device, mac, payload) {
      const index = deviceIndex(device);
      if (!isOpen || index === 0) return false;
      const to = linkAddress(etherType, index, mac);
      return functions.sendto(fd, payload, BigInt(payload.length), 0, to, to.length) >= 0n;
    },
    close() {
      if (!isOpen) return;
      isOpen = false;
      drain();
      stopReading();
      functions.close(fd);
    },
  };
}

function linkAddress(etherType: number, index: number, mac: string): Buffer {
  const address = Buffer.alloc(LINK_ADDRESS_BYTES);
  address.writeUInt16LE(AF_PACKET, 0);
  address.writeUInt16BE(etherType, 2);
  address.writeInt32LE(index, 4);
  address[11] = address.write(mac.replaceAll(':', ''), 12, 'hex');
  return address;
}
