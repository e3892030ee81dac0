/** Users' control characters are shown, never acted on; data stays exact. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import { composeError } from '../../../src/stacks/compose/compose-error.ts';
import { TestCli } from '../../support/cli.ts';

const TEXT = 'a\u001b[2J\u0007\r\u007f\u009b\u202e\u2066\tb\nforged';
const SHOWN = String.raw`a\u001b[2J\u0007\u000d\u007f\u009b\u202e\u2066\u0009b\u000aforged`;
const CONTROL = /(?![\n\t])[\p{Cc}\p{Bidi_Control}]/u;

async function withText(): Promise<TestCli> {
  const cli = new TestCli();
  await cli.run('service', 'create', '-d', '--name', 'web', '--label', `${STACK_LABEL}=${TEXT}`, 'nginx');
  cli.api.addNode(TEXT);
  return cli;
}

describe('control characters', () => {
  it('are escaped in tables, templates of lists and summaries, and start no line', async () => {
    const cli = await withText();
    for (const command of [
      ['stack', 'ls'],
      ['node', 'ls'],
      ['node', 'ls', '--format', '{{.Hostname}}'],
      ['node', 'ls', '--format', 'table {{.Hostname}}\t{{.Status}}'],
      ['node', 'inspect', '--pretty', TEXT],
      ['service', 'inspect', '--pretty', 'web'],
    ]) {
      const { stdout } = await cli.run(...command);
      assert.ok(stdout.includes(SHOWN), `${command.join(' ')}: ${stdout}`);
      assert.doesNotMatch(stdout, CONTROL);
    }
  });

  it('are escaped in errors', async () => {
    const { stderr } = await new TestCli().run('service', 'inspect', TEXT);
    assert.match(stderr, /a\\u001b\[2J/);
    assert.doesNotMatch(stderr, CONTROL);
  });

  it('start no line in errors about arguments', async () => {
    for (const command of [['service', 'inspect', TEXT], ['network', 'rm', TEXT], [TEXT]]) {
      const { stderr } = await new TestCli().run(...command);
      assert.ok(stderr.includes(SHOWN), stderr);
    }
  });

  it('start no line in errors about a compose file', () => {
    const { message } = composeError({ file: 'a.yml', line: 1, column: 1 }, `unknown key ${TEXT}`);
    assert.equal(message, `a.yml:1: unknown key ${SHOWN}`);
  });

  it('are escaped in the progress on a terminal, which keeps its own cursor movements', async () => {
    const cli = await withText();
    cli.isTty = true;
    const runTasks = cli.api.runTasks.bind(cli.api);
    cli.api.runTasks = (service) => {
      runTasks(service);
      cli.api.tasks = cli.api.tasks.map((task) => ({
        ...task,
        status: { ...task.status, state: 'pending', message: TEXT },
      }));
    };
    const { stdout } = await cli.run('service', 'create', '--name', 'b', '--timeout', '1s', 'nginx');
    assert.ok(stdout.includes(SHOWN), stdout);
    assert.ok(stdout.includes('\r\u001b[2Koverall progress'), stdout);
  });

  it('keep their value in JSON, without reaching the terminal', async () => {
    const cli = await withText();
    for (const format of ['json', '{{json .}}']) {
      const { stdout } = await cli.run('stack', 'ls', '--format', format);
      assert.equal((JSON.parse(stdout) as { Name: string }).Name, TEXT);
      assert.doesNotMatch(stdout, CONTROL);
    }
  });

  it('stay in a value that a script extracts, and in the output of tasks', async () => {
    const cli = await withText();
    const extract = ['node', 'inspect', '-f', '{{.Description.Hostname}}', TEXT];
    assert.equal((await cli.run(...extract)).stdout, `${TEXT}\n`);
    cli.isTty = true;
    assert.doesNotMatch((await cli.run(...extract)).stdout, CONTROL);
    const task = {
      taskId: 't',
      serviceId: 's',
      serviceName: 'web',
      slot: 1,
      nodeId: '',
      hostname: 'h',
      position: '',
    };
    cli.api.logBatches = [
      { kind: 'lines', ...task, records: [{ atMs: 0, stream: 'stdout', line: TEXT }] },
    ] as typeof cli.api.logBatches;
    assert.ok((await cli.run('service', 'logs', 'web')).stdout.endsWith(`| ${TEXT}\n`));
  });
});
