import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Command, Option } from 'commander';
import { manPage } from '../../../src/cli/output/man-page.ts';
import { isShippedUnit, unitFile } from '../../../src/host/install/contents.ts';
import { installLayout } from '../../../src/host/install/paths.ts';
import { compareVersions, parseVersionOutput } from '../../../src/host/install/version.ts';

test('versions are ordered by number, and pre-releases before their release', () => {
  const preReleases = ['1.0.0-2', '1.0.0-10', '1.0.0-rc', '1.0.0-rc.2', '1.0.0-rc.11', '1.0.0-rc.x'];
  const ordered = ['0.1.0', '0.2.0', '0.2.1', '0.10.0', ...preReleases, '1.0.0'];
  for (const [i, a] of ordered.entries()) {
    for (const [j, b] of ordered.entries())
      assert.equal(Math.sign(compareVersions(a, b)), Math.sign(i - j), `${a} and ${b}`);
  }
  assert.equal(compareVersions('1.0.0+build-7', '1.0.0'), 0);
});

test("only swarmd's own version line is read as a version", () => {
  assert.equal(parseVersionOutput('swarmd 0.2.0-rc.1\r\n'), '0.2.0-rc.1');
  for (const other of ['', 'swarmd', 'Docker version 28.0.1', 'swarmd 0.2.0 \u001b[2J'])
    assert.equal(parseVersionOutput(other), null);
});

test('a copy of a shipped unit is recognised however it was saved, and an edited one is not', () => {
  const released = readFileSync(
    new URL('../../support/install/swarmd-0.1.0.service', import.meta.url),
    'utf8',
  );
  for (const unit of [released, unitFile(installLayout).text]) {
    assert.ok(isShippedUnit(unit));
    assert.ok(isShippedUnit(`\uFEFF${unit.replaceAll('\n', '\r\n')}# a note`));
    assert.ok(!isShippedUnit(unit.replace('swarmd daemon', 'swarmd daemon --data-dir /srv')));
  }
});

test('the unit delegates its cgroup, and neither a stop nor an OOM kill takes tasks with it', () => {
  const lines = unitFile(installLayout).text.split('\n');
  for (const line of ['Delegate=yes', 'OOMPolicy=continue', 'KillMode=process', 'RestartKillSignal=SIGUSR2'])
    assert.ok(lines.includes(line), line);
});

test('the manual page has nested commands, omits hidden ones, and escapes what roff would interpret', () => {
  const program = new Command('swarmd');
  program.command('secret-command', { hidden: true });
  program
    .command('service')
    .command('create')
    .description(".so a\\b\n'c' …")
    .option('--dry-run', 'only print')
    .addOption(new Option('--secret-flag').hideHelp());
  const page = manPage(program, '1.0.0');
  assert.deepEqual(page.match(/^\.SS .*/gm), ['.SS "swarmd service"', '.SS "swarmd service create"']);
  assert.ok(
    page.includes('\n\\&.so a\\eb \\(aqc\\(aq \\[u2026]\n.TP\n\\fB\\-\\-dry\\-run\\fR\nonly print\n'),
  );
  assert.doesNotMatch(page, /secret/);
});
