/**
 * How long the dashboard takes to find one line in a long log, of a process task and of a container.
 *
 * `npm run bench -- log-search [--lines 1000000]`. Needs root, a container engine and Chromium.
 */
import { parseArgs } from 'node:util';
import { defaultContainerSpec, defaultServiceSpec, defaultTaskSpec } from '../../src/model/defaults.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import { createToken, signIn } from '../../test/e2e/dashboard/steps.ts';
import { startChromium, Visitor } from '../../test/e2e/lib/browser.ts';
import { BUSYBOX_IMAGE } from '../../test/e2e/lib/images.ts';
import { waitFor } from '../../test/support/wait.ts';
import { canRunEngine, enginePid, openEngineBed } from '../lib/bed.ts';
import { cpuSeconds, printHeading, printTable } from '../lib/results.ts';

const { values } = parseArgs({ options: { lines: { type: 'string', default: '1000000' } } });
const ADDRESS = '127.0.0.1:8378';
const PATIENCE_MS = 600_000;
const LAST_LINE = 'needle in the last line';

function specOf(runtime: 'process' | 'docker'): ServiceSpec {
  const text = 'a line of output as long as most of them are, with some words and a number';
  const script = `seq ${values.lines} | sed 's/^/${text} /'; echo ${LAST_LINE}; sleep 3600`;
  const image = runtime === 'docker' ? BUSYBOX_IMAGE : '';
  const container = { ...defaultContainerSpec, image, command: ['sh', '-c', script] };
  const logDriver = { name: 'json-file', options: { 'max-size': '1g' } };
  return {
    ...defaultServiceSpec,
    name: runtime,
    task: { ...defaultTaskSpec, runtime, container, logDriver },
  };
}

printHeading(`a search through ${values.lines} lines`);
if (canRunEngine('nothing is measured')) {
  const bed = await openEngineBed();
  try {
    const daemon = bed.daemon('logs');
    await daemon.start('init', ...bed.initFlags, '--dashboard-addr', ADDRESS);
    await waitFor('the dashboard', () => bed.engine.host.fetch(`https://${ADDRESS}/`, { args: ['-k'] }));
    await using browser = await startChromium(bed.engine.host);
    const visitor = await Visitor.open(browser, `https://${ADDRESS}`);
    await signIn(visitor, await createToken(daemon, 'reader', 'operator'));
    const clocks = (): number[] => [
      performance.now() / 1_000,
      ...[daemon.pid, enginePid(bed.engine, 'dockerd')].map(cpuSeconds),
    ];
    const rows = [['runtime', 'until the line shows', "the daemon's CPU time", "the engine's"]];
    for (const runtime of ['process', 'docker'] as const) {
      const { id } = await daemon.call('service.create', { spec: specOf(runtime) });
      const isWritten = async (): Promise<boolean> =>
        (await daemon.run('service', 'logs', '--tail', '1', id)).includes(LAST_LINE);
      await waitFor('the last line', isWritten, { timeoutMs: PATIENCE_MS, everyMs: 2_000 });
      const before = clocks();
      await visitor.visit(`#/logs?service=${id}&logs.search=needle`);
      await visitor.page.getByText(LAST_LINE).waitFor({ timeout: PATIENCE_MS });
      rows.push([runtime, ...clocks().map((now, at) => `${(now - (before[at] ?? 0)).toFixed(1)} s`)]);
      await visitor.visit('#/');
    }
    printTable(rows);
  } finally {
    bed.close();
  }
}
