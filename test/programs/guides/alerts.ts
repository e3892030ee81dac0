/** A stand-in for a chat runs on the bed's router. It must receive the message that the page shows. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { projectRoot } from '../../../tools/imports/check.ts';
import type { TestProcess } from '../../e2e/lib/processes.ts';
import { waitFor } from '../../support/wait.ts';
import type { Guide } from './lib/guide.ts';
import { isShownBy } from './lib/page.ts';
import { makeScriptImage } from './lib/shop.ts';

const CHAT = `http.createServer(async (request, response) => {
  if (request.method === 'POST') console.log((await require('node:stream/consumers').json(request)).text);
  response.end();
}).listen(80)`;

let chat: TestProcess;

export const guide: Guide = {
  page: 'docs/essentials/alerts.md',
  servers: 1,
  laptop: true,
  prepare: async (scene) => {
    chat = scene.bed.router.spawn([process.execPath, '-e', CHAT], 'chat');
    await scene.addName('chat.example.com');
    await scene.addName('monitor.example.com');
    await makeScriptImage(scene.on('server1'), 'busybox:1.37', 'sleep 3600');
    await scene.createCluster();
    await scene.sh('swarmd service create --detach --name web busybox:1.37');
  },
  before: {
    'service rm drill': async () => {
      await waitFor('the alert', () => chat.output().includes('drill'), { timeoutMs: 60_000 });
      const shown = /```text\n([^`]+)/.exec(readFileSync(join(projectRoot, guide.page), 'utf8'))?.[1];
      assert.ok(shown && isShownBy(shown, chat.output()), chat.output());
    },
    'webhook test@2': () => chat.stop(),
  },
  values: { 'https://chat': 'http://chat', 'https://monitor': 'http://monitor' },
};
