/** The machines of one day, and the services outside the cluster. Each machine has its own /srv for checkouts. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { projectRoot } from '../../../tools/imports/check.ts';
import { makeTestBed } from '../../e2e/lib/hosts.ts';
import { execChecked } from '../../e2e/lib/processes.ts';
import { PRIVATE_REGISTRY, startPrivateRegistry, startRegistry } from '../../programs/guides/lib/registry.ts';
import { type Machine, Scene } from '../../programs/guides/lib/scene.ts';
import type { Need } from '../../support/needs.ts';
import { builtBinary } from '../../support/swarmd-command.ts';
import type { Alert } from '../observation.ts';
import type { Project } from '../project.ts';
import { pushImage, pushPostgresImage } from './images.ts';

export const NEEDS: readonly Need[] = ['ssh', 'images', 'git', 'compose', 'buildx', 'restic'];
export const REPOSITORY = 'git://git.example.com/shop.git';
export const CHAT = 'http://chat.example.com:8080/cgi-bin/post';
/** The same storage on every machine. */
export const NETWORK_DRIVE = '/srv/backups';
export const OUTSIDE_PORTS = { registry: '80,5000', 'git server': '9418', 'backup server': '2222' };

const LOGIN = ['team', 'example'] as const;
const GIT_CONFIG =
  '[user]\nname=Team\nemail=team@example.com\n[safe]\ndirectory=*\n[init]\ndefaultBranch=main';
const POST =
  '#!/bin/sh\necho "$(head -c "$CONTENT_LENGTH" | base64 -w0)" >>../alerts\nprintf "Status: 200\\r\\n\\r\\n"\n';

/** Starts no engine and no swarmd. Remove the scene's bed afterwards. */
export async function createWorld(names: readonly string[], { database }: Project): Promise<Scene> {
  const scene = new Scene(await makeTestBed({ hosts: names.length }), names);
  try {
    await equip(scene);
    await startOutside(scene);
    if (database === 'postgres') await pushPostgresImage(scene.on('laptop1'));
    return scene;
  } catch (error) {
    scene.bed.remove();
    throw error;
  }
}

async function equip(scene: Scene): Promise<void> {
  // The machines have their own /usr/local, so the programs must be mounted elsewhere before that hides them.
  const found = await execChecked(['which', 'docker', 'docker-compose', 'docker-buildx', 'restic']);
  const programs = join(scene.bed.directory, 'programs');
  const drive = join(scene.bed.directory, 'drive');
  for (const path of [programs, drive]) mkdirSync(path);
  const mount =
    'for path; do name=$0/${path##*/}; [ -e "$name" ] || : >"$name"; mount --bind -o ro "$path" "$name"; done';
  for (const { host } of scene.machines)
    await host.run(['sh', '-euc', mount, programs, ...found.trim().split('\n')]);
  await scene.connect();
  const logins = { auths: { [PRIVATE_REGISTRY]: { auth: btoa(LOGIN.join(':')) } } };
  for (const machine of scene.machines)
    await machine.sh(`
      ln -s ${programs}/* /usr/local/bin
      sed 's/until /until sleep 2; /' ${projectRoot}/examples/swarmd.service >/etc/systemd/system/swarmd.service # Each poll starts Node.
      touch /usr/local/bin/swarmd
      mount --bind -o ro ${builtBinary()} /usr/local/bin/swarmd
      sed -i '1i KexAlgorithms curve25519-sha256' .ssh/config # The default costs much processor time.
      mkdir -p .docker ${machine.host.directory}${NETWORK_DRIVE}
      mount --bind ${machine.host.directory}/srv /srv
      mount --bind ${drive} ${NETWORK_DRIVE}
      echo '${JSON.stringify(logins)}' >.docker/config.json
      echo '${GIT_CONFIG}' >.gitconfig`);
}

async function startOutside(scene: Scene): Promise<void> {
  const { router } = scene.bed;
  await scene.addName('git.example.com chat.example.com');
  await router.run(['git', 'init', '--bare', '-b', 'main', join(router.directory, 'shop.git')]);
  router.spawn(
    ['git', 'daemon', '--export-all', '--enable=receive-pack', `--base-path=${router.directory}`],
    'git',
  );
  mkdirSync(join(router.directory, 'cgi-bin'));
  writeFileSync(join(router.directory, 'cgi-bin/post'), POST, { mode: 0o755 });
  writeFileSync(join(router.directory, 'alerts'), '');
  router.spawn(['busybox', 'httpd', '-f', '-p', '8080', '-h', router.directory], 'chat');
  await startRegistry(scene);
  await startPrivateRegistry(scene, ...LOGIN);
  await pushImage(scene.on('laptop1'), null);
}

/** What the team's chat has received. */
export function alertsOf({ bed }: Scene): Alert[] {
  const lines = readFileSync(join(bed.router.directory, 'alerts'), 'utf8').split('\n').slice(0, -1);
  return lines.map((line) => JSON.parse(Buffer.from(line, 'base64').toString()) as Alert);
}

/** Shuts a server down in order, and forgets what its kernel and its /run knew. Only sshd stays. */
export async function powerOff(server: Machine): Promise<void> {
  await server.sh('systemctl stop swarmd');
  await server.engine.stop();
  await server.sh(`
    for pid in $(pgrep --ns $$ --nslist net -f '^/usr/local/bin/swarmd'); do kill -KILL $pid || true; done
    nft flush ruleset
    for type in vxlan bridge; do ip -br link show type $type | cut -d' ' -f1 | xargs -rn1 ip link delete; done
    rm -rf /run/swarmd*
    ip route del default
    ip link set eth0 down`);
}

export async function powerOn(server: Machine, { bed }: Scene): Promise<void> {
  await server.sh(`ip link set eth0 up; ip route replace default via ${bed.router.address}`);
  await server.engine.start();
  await server.sh('systemctl daemon-reload; systemctl start swarmd');
}
