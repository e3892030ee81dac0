/** The shop is a checkout of a private repository on git.example.com. */
import { join } from 'node:path';
import { waitFor } from '../../support/wait.ts';
import type { Guide } from './lib/guide.ts';
import { makeScriptImage, prepareShop, SHOP_FILE } from './lib/shop.ts';
import { addTrustedName } from './lib/tls.ts';

const DOCKERFILE = `FROM busybox:1.37
COPY index.html /www/
CMD trap exit TERM; httpd -f -h /www & wait $!
`;
const WEB = `build: .
    environment:
      SMTP_HOST: \${SMTP_HOST:-localhost}`;
const [USER, TOKEN] = ['ann', 'example-token'];

export const guide: Guide = {
  page: 'docs/essentials/git.md',
  servers: 1,
  async prepare(scene) {
    const { router } = scene.bed;
    const pem = await addTrustedName(scene, 'git.example.com');
    const server = [process.execPath, join(import.meta.dirname, 'lib/git-server.ts'), router.address];
    router.spawn([...server, join(router.directory, 'git'), pem, `${USER}:${TOKEN}`], 'git');
    await makeScriptImage(scene.on('server1'), 'busybox:1.37', 'sh');
    await prepareShop(scene, SHOP_FILE.replace(/image: registry.*/, WEB));
    await scene.createCluster();
    await scene.on('server1').write('Dockerfile', DOCKERFILE);
    await scene.sh(`
      export TOKEN=${USER}:${TOKEN}
      echo machine git.example.com login ${USER} password ${TOKEN} >~/.netrc
      echo 'Shop 1.0' >index.html
      echo .env >.gitignore
      git init -b main
      git config user.name Ann
      git config user.email ann@example.com
      git remote add origin https://git.example.com/team/shop.git
      git add .
      git commit -m 'Add the shop'`);
    await waitFor('the git server', () => scene.sh('git push -u origin main'));
  },
  // Otherwise a poll might find a commit before `stack sync` does.
  values: { '--git-credentials': '--interval 1h --git-credentials' },
};
