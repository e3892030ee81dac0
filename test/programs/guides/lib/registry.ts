/** registry.example.com, which also stands in for Docker Hub, so that `up` prints what a reader sees. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '../../../support/wait.ts';
import type { Scene } from './scene.ts';

const NAME = 'registry.example.com';
const ADDRESS = '10.77.0.250';
export const REGISTRY_FLAGS = [`--insecure-registry=${NAME}`, `--registry-mirror=http://${NAME}`];

/** Starts the registry, and moves all of server1's images into it. */
export async function publishImages(scene: Scene): Promise<void> {
  const { router } = scene.bed;
  const config = join(router.directory, 'registry.yml');
  const storage = { filesystem: { rootdirectory: join(router.directory, 'registry') } };
  writeFileSync(config, JSON.stringify({ version: '0.1', storage, http: { addr: `${ADDRESS}:80` } }));
  await router.run(['ip', 'addr', 'add', `${ADDRESS}/24`, 'dev', 'br0']);
  router.spawn(['docker-registry', 'serve', config], 'registry');
  await scene.addName(NAME, ADDRESS);
  await waitFor('the registry', () => scene.sh(`curl -sf http://${NAME}/v2/`));
  const images = await scene.sh("docker images -f dangling=false --format '{{.Repository}}:{{.Tag}}'");
  for (const image of images.split('\n')) {
    const name = image.startsWith(NAME) ? image : `${NAME}/library/${image}`;
    // An engine reads /etc/hosts again only after some seconds.
    await waitFor(`the push of ${name}`, () => scene.sh(`docker tag ${image} ${name}; docker push ${name}`));
  }
  await scene.sh('docker image prune -af');
}
