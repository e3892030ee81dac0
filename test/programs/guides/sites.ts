/** The shop, and an API that has /users and /v2/users. */
import type { Guide } from './lib/guide.ts';
import { makeScriptImage, prepareShop, serving } from './lib/shop.ts';
import { addRoutedNames } from './lib/tls.ts';

export const guide: Guide = {
  page: 'docs/guides/http/sites.md',
  servers: 1,
  async prepare(scene) {
    const files =
      "mkdir -p /tmp/v2; echo 'users, version 1' >/tmp/users; echo 'users, version 2' >/tmp/v2/users";
    await makeScriptImage(scene.on('server1'), 'registry.example.com/api:1.0', `${files}; ${serving('API')}`);
    await prepareShop(scene, '');
    await scene.createCluster();
  },
  before: { 'curl ': (scene) => addRoutedNames(scene, ['shop.example.com', 'www.example.com']) },
};
