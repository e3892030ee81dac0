/** Exits with 0 if an engine starts on a test host and runs a container there. */
import { Engine } from '../e2e/lib/engine.ts';
import { type Host, makeTestBed } from '../e2e/lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../e2e/lib/images.ts';

const bed = await makeTestBed({ hosts: 1 });
try {
  const engine = new Engine(bed.hosts[0] as Host);
  await engine.start();
  await makeBusyboxImage(engine);
  await engine.runContainer({ Image: BUSYBOX_IMAGE });
} finally {
  bed.remove();
}
