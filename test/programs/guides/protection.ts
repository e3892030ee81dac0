/** The shop has a page /admin/. The setup writes the file that `htpasswd` would. */
import { hashSync } from 'bcryptjs';
import type { Guide } from './lib/guide.ts';
import { makeScriptImage, prepareShop, serving } from './lib/shop.ts';
import { addRoutedNames } from './lib/tls.ts';

const IMAGE = 'registry.example.com/shop-with-admin:1.0';
const PASSWORD = 'example-password';

export const guide: Guide = {
  page: 'docs/guides/http/protection.md',
  servers: 1,
  async prepare(scene) {
    const admin = 'mkdir -p /tmp/admin; echo Orders >/tmp/admin/index.html';
    await makeScriptImage(scene.on('server1'), IMAGE, `${admin}; ${serving('Shop 1.0')}`);
    await prepareShop(scene, '');
    await scene.createCluster();
    await scene.sh(`export PASSWORD=${PASSWORD}; cat >admins.htpasswd`, `ann:${hashSync(PASSWORD, 4)}\n`);
  },
  before: { 'curl ': (scene) => addRoutedNames(scene, ['shop.example.com']) },
  values: { 'registry.example.com/shop:1.0': IMAGE },
};
