/** A registry that asks for a login, and a stand-in for a cloud's credential helper. */
import type { Guide } from './lib/guide.ts';
import { PRIVATE_REGISTRY, startPrivateRegistry } from './lib/registry.ts';
import { prepareShop } from './lib/shop.ts';

const [USER, TOKEN] = ['ann', 'example-token'];
const HELPER_PATH = '/usr/local/bin/docker-credential-ecr-login';
const HELPER = `#!/bin/sh
echo '${JSON.stringify({ Username: USER, Secret: TOKEN })}'
`;

export const guide: Guide = {
  page: 'docs/guides/registries.md',
  servers: 1,
  async prepare(scene) {
    await prepareShop(scene, '');
    await startPrivateRegistry(scene, USER, TOKEN);
    await scene.createCluster();
    await scene.sh(`export TOKEN=${TOKEN}`);
    await scene.sh(`cat >${HELPER_PATH}; chmod +x ${HELPER_PATH}`, HELPER);
  },
  values: { 'private.example.com': PRIVATE_REGISTRY },
};
