/** A cluster of one host, whose engine has the busybox image. */
import { Daemon } from './daemon.ts';
import { Engine } from './engine.ts';
import { type Host, makeTestBed, type TestBed } from './hosts.ts';
import { makeBusyboxImage } from './images.ts';

export interface OneHost {
  readonly bed: TestBed;
  readonly host: Host;
  readonly engine: Engine;
  readonly daemon: Daemon;
}

/** `bed.remove()` takes all of it away. */
export async function startOneHost(...flags: readonly string[]): Promise<OneHost> {
  const bed = await makeTestBed({ hosts: 1 });
  const host = bed.hosts[0] as Host;
  const engine = new Engine(host);
  const daemon = new Daemon(host, 'node');
  try {
    await engine.start();
    await makeBusyboxImage(engine);
    await daemon.start(
      'init',
      '--advertise-addr',
      host.address,
      '--engine-host',
      `unix://${engine.socketPath}`,
      ...flags,
    );
  } catch (error) {
    bed.remove();
    throw error;
  }
  return { bed, host, engine, daemon };
}
