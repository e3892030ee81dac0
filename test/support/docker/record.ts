/**
 * Records what Docker's own Swarm mode answers to the commands of steps.ts, for the installed docker command:
 * `node test/support/docker/record.ts [COMMAND]`. Needs what end-to-end tests need.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Engine } from '../../e2e/lib/engine.ts';
import { type Host, makeTestBed } from '../../e2e/lib/hosts.ts';
import { makeBusyboxImage } from '../../e2e/lib/images.ts';
import { execChecked } from '../../e2e/lib/processes.ts';
import { answersFile, clientVersion } from './responses.ts';
import { answersOf, DockerSide } from './side.ts';
import { steps } from './steps.ts';

const command = process.argv[2] ?? 'docker';
const bed = await makeTestBed({ hosts: 1 });
try {
  const host = bed.hosts[0] as Host;
  const engine = new Engine(host);
  await engine.start();
  await makeBusyboxImage(engine);
  const { Version } = await engine.callJson<{ Version: string }>({ method: 'GET', path: '/version' });
  const directory = join(host.directory, 'client');
  mkdirSync(directory);
  const env = { DOCKER_HOST: `unix://${engine.socketPath}`, DOCKER_CONFIG: directory };
  await execChecked([command, 'swarm', 'init', '--advertise-addr', host.address], { env });
  const side = new DockerSide({
    command,
    socketPath: engine.socketPath,
    hostname: host.name,
    directory,
    own: { [Version]: '<engine version>' },
  });
  const file = answersFile(await clientVersion(command));
  writeFileSync(file, `${JSON.stringify(await answersOf(side, steps), null, 1)}\n`);
  console.log(`written: ${file}`);
} finally {
  bed.remove();
}
