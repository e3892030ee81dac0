/** registry.example.com, which also stands in for Docker Hub, so that `up` prints what a reader sees. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hashSync } from 'bcryptjs';
import { waitFor } from '../../../support/wait.ts';
import type { Scene } from './scene.ts';

export const REGISTRY = 'registry.example.com';
const ADDRESS = '10.77.0.250';
/** It has the same images, but asks for a login. */
export const PRIVATE_REGISTRY = `${REGISTRY}:5000`;
export const REGISTRY_FLAGS = [
  ...[REGISTRY, PRIVATE_REGISTRY].map((name) => `--insecure-registry=${name}`),
  `--registry-mirror=http://${REGISTRY}`,
];

async function serve(scene: Scene, port: number, settings = {}): Promise<void> {
  const { router } = scene.bed;
  const config = join(router.directory, `registry-${port}.yml`);
  const storage = { filesystem: { rootdirectory: join(router.directory, 'registry') } };
  const http = { addr: `${ADDRESS}:${port}` };
  writeFileSync(config, JSON.stringify({ version: '0.1', storage, http, ...settings }));
  router.spawn(['docker-registry', 'serve', config], 'registry');
  await waitFor('the registry', () => router.fetch(`http://${http.addr}/v2/`));
}

export async function startRegistry(scene: Scene): Promise<void> {
  await scene.bed.router.run(['ip', 'addr', 'add', `${ADDRESS}/24`, 'dev', 'br0']);
  await scene.addName(REGISTRY, ADDRESS);
  await serve(scene, 80);
}

/** Call it after {@link startRegistry}. */
export async function startPrivateRegistry(scene: Scene, user: string, password: string): Promise<void> {
  const path = join(scene.bed.router.directory, 'registry-users');
  writeFileSync(path, `${user}:${hashSync(password, 4)}\n`);
  await serve(scene, 5000, { auth: { htpasswd: { realm: 'team', path } } });
}

/** Starts the registry, and moves all of server1's images into it. */
export async function publishImages(scene: Scene): Promise<void> {
  await startRegistry(scene);
  const images = await scene.sh("docker images -f dangling=false --format '{{.Repository}}:{{.Tag}}'");
  for (const image of images.split('\n')) {
    const name = image.startsWith(REGISTRY) ? image : `${REGISTRY}/library/${image}`;
    // An engine reads /etc/hosts again only after some seconds.
    await waitFor(`the push of ${name}`, () => scene.sh(`docker tag ${image} ${name}; docker push ${name}`));
  }
  await scene.sh('docker image prune -af');
}
