/** Pebble stands in for Let's Encrypt, with a DNS server of its own. It really validates each name. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '../../support/wait.ts';
import type { Guide } from './lib/guide.ts';
import type { Scene } from './lib/scene.ts';
import { prepareShop } from './lib/shop.ts';
import { addTrustedName, trust } from './lib/tls.ts';

const CA = 'acme.example.com';
const DNS = '127.0.0.1:8053';
const DNS_MANAGEMENT = '127.0.0.1:8055';

async function startPebble(scene: Scene): Promise<void> {
  const { router } = scene.bed;
  const pem = await addTrustedName(scene, CA);
  const pebble = {
    listenAddress: `${router.address}:443`,
    managementListenAddress: `${router.address}:15000`,
    certificate: pem,
    privateKey: pem,
    httpPort: 80,
    certificateValidityPeriod: 90 * 86_400,
  };
  const config = join(router.directory, 'pebble.json');
  writeFileSync(config, JSON.stringify({ pebble }));
  const off = ['-http01=', '-https01=', '-tlsalpn01=', '-defaultIPv4=', '-defaultIPv6='];
  router.spawn(['pebble-challtestsrv', `-dns01=${DNS}`, `-management=${DNS_MANAGEMENT}`, ...off], 'dns');
  router.spawn(['pebble', '-config', config, '-dnsserver', DNS], 'pebble', {
    env: { PEBBLE_VA_NOSLEEP: '1' },
  });
  await trust(scene, await waitFor('pebble', () => scene.sh(`curl -sSf https://${CA}:15000/roots/0`)));
}

async function addRecord(scene: Scene, host: string): Promise<void> {
  const { address } = scene.on('server1').host;
  const args = ['-d', JSON.stringify({ host, addresses: [address] })];
  await scene.bed.router.fetch(`http://${DNS_MANAGEMENT}/add-a`, { args });
  await scene.addName(host, address);
}

export const guide: Guide = {
  page: 'docs/essentials/https.md',
  servers: 1,
  async prepare(scene) {
    await startPebble(scene);
    await prepareShop(scene);
    await scene.createCluster();
    await scene.sh('swarmd up');
    for (const host of ['shop.example.com', 'www.example.com']) await addRecord(scene, host);
  },
  before: { 'route retry': (scene) => addRecord(scene, 'store.example.com') },
  values: { '--acme-accept-terms': `--acme-accept-terms --acme-directory https://${CA}/dir` },
};
