/** How the commands read files: as people save them, and keeping what 0.1.0 deployed from them. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { ContainerSpec } from '../../../../src/model/spec.ts';
import { TestCli } from '../../../support/cli.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';
import { savedForms } from '../../../support/fixtures/saved-forms.ts';

function inDirectory(t: TestContext, cli: TestCli) {
  cli.cwd = mkdtempSync(join(tmpdir(), 'swarmd-files-'));
  t.after(() => rmSync(cli.cwd, { recursive: true }));
  const write = (files: Record<string, string | Uint8Array>): void => {
    for (const [name, content] of Object.entries(files)) writeFileSync(join(cli.cwd, name), content);
  };
  const run = async (words: string): Promise<{ stdout: string; stderr: string }> => {
    const result = await cli.run(...words.split(' '));
    assert.equal(result.exitCode, 0, result.stderr);
    return result;
  };
  const services = () =>
    cli instanceof ManagedCli ? [...cli.node.log.store.all('service')] : cli.api.services;
  const container = (name: string): ContainerSpec =>
    services().find(({ spec }) => spec.name === name)?.spec.task.container ?? assert.fail(name);
  return { write, run, container };
}

const PACKAGE = `x-package:
  name: notes
  version: 1
  options:
    TITLE: {default: none}
    DEBUG: {type: boolean, default: FALSE}
    KEY: {type: secret, generate: true}
services:
  web: {image: x, environment: {TITLE: $TITLE, DEBUG: $DEBUG}, secrets: [key]}
secrets: {key: {environment: KEY}}
`;

describe('files as editors save them', () => {
  const FILES = {
    'compose.yml': `include: [more.yml] # note
services:  
  web:
    extends: {file: base.yml, service: base}
    read_only: TRUE
    env_file: app.env
    label_file: labels
    security_opt: [seccomp=profile.json]
    command: |
      a
      b
`,
    'more.yml': 'services:\n  db:\n    image: db\n',
    'base.yml': 'services:\n  base:\n    image: web:$TAG\n',
    'app.env': '# note\nA=é  \nB="2" # note\n',
    labels: 'a=1  \nb=2\n',
    variables: 'X=0\nTAG=1 # note\n',
    'profile.json': '{\n"defaultAction": "SCMP_ACT_ALLOW"\n}\n',
    'package.yml': PACKAGE,
    options: 'TITLE=Team notes  # checked\nDEBUG=TRUE  \n',
    literal: 'A=1 # x\nB="2"\n',
  };
  for (const [i, [form]] of savedForms('').entries())
    it(`are read alike with ${form}`, async (t) => {
      const { write, run, container } = inDirectory(t, new TestCli());
      write(
        Object.fromEntries(
          Object.entries(FILES).map(([name, text]) => [name, savedForms(text)[i]?.[1] ?? '']),
        ),
      );
      await run('stack deploy -c compose.yml --env-file variables s');
      const { image, readOnly, env, labels, args, privileges } = container('s_web');
      assert.deepEqual(
        [image, readOnly, env, labels['a'], args],
        ['web:1', true, ['A=é', 'B=2'], '1', ['a', 'b']],
      );
      assert.deepEqual(JSON.parse(privileges?.seccomp?.profile ?? ''), { defaultAction: 'SCMP_ACT_ALLOW' });
      assert.equal(container('s_db').image, 'db');
      await run('package install package.yml --options options');
      assert.deepEqual(container('notes_web').env, ['DEBUG=true', 'TITLE=Team notes']);
      const { stderr } = await run('service create -d --name one --env-file literal x');
      assert.deepEqual(container('one').env, ['A=1 # x', 'B="2"']);
      assert.match(stderr, /literal:2: the quotes are part of the value of B/);
    });
});

describe('stack config', () => {
  it('still reads a file of variables that only 0.1.0 accepts', async (t) => {
    const { write, run } = inDirectory(t, new TestCli());
    write({ 'a.yml': 'services: {web: {image: x, user: $A}}', variables: "A='C:\\'" });
    const { stdout, stderr } = await run('stack config -c a.yml --env-file variables');
    assert.match(stdout, /user: '?C:\\/);
    assert.match(
      stderr,
      /^warning: variables: line 1: unterminated quote; the file is read as swarmd 0\.1\.0/,
    );
  });

  it("prints the file's name for COMPOSE_PROJECT_NAME, and warns if it has none", async (t) => {
    const { write, run } = inDirectory(t, new TestCli());
    write({ 'a.yml': 'services: {web: {image: x, user: $COMPOSE_PROJECT_NAME}}', 'b.yml': 'name: shop' });
    assert.match((await run('stack config -c a.yml -c b.yml')).stdout, /user: shop/);
    assert.match((await run('stack config -c a.yml')).stderr, /COMPOSE_PROJECT_NAME is not set/);
  });
});

describe('an unread .env', () => {
  it('is a warning only where it would change a value', async (t) => {
    const { write, run } = inDirectory(t, new TestCli());
    write({ '.env': 'A=mine\n', 'app.env': 'B=${A:-x}' });
    for (const [key, changes] of [
      ['user: "${A:-changeme}"', true],
      ['environment: [A]', true],
      ['env_file: app.env', true],
      ['user: "${A:-mine}"', false],
      ['user: "${B:-other}"', false],
    ] as const) {
      write({ 'compose.yml': `services: {web: {image: x, ${key}}}` });
      const { stderr } = await run('stack config -c compose.yml');
      assert.equal(stderr, changes ? 'warning: .env defines A; pass it with --env-file .env\n' : '', key);
    }
  });
});

for (const [store, start] of [
  ['a cluster that stores stacks', (t: TestContext) => ManagedCli.start(t)],
  ['an older cluster', () => new TestCli()],
] as const)
  describe(`what 0.1.0 deployed, on ${store}`, () => {
    it('is kept by every deploy, with a warning, until the value is written plainly', async (t) => {
      const { write, run, container } = inDirectory(t, await start(t));
      // The values that 0.1.0 made of the files below.
      write({
        'old.yml': `services:
  web:
    image: x
    environment: {PASS: '"hunter2"', ID: "1234567890123456800", "Log:Level": all, PORT: "80", V: "1.1", c2VjcmV0: '="'}
    labels: {owner: "'ann'"}
    command: [echo]
    volumes: ["data:/d"]
volumes: {data: {name: app_data}}`,
        'new.yml': `services:
  web: &web
    image: x
    env_file: app.env
    label_file: labels
    environment: {ID: 1234567890123456789, V: 1.10}
    command: "echo #1"
    volumes: ["data:/d"]
  fresh: *web
volumes: {data: {name: "\${COMPOSE_PROJECT_NAME:-app}_data"}}`,
        'app.env': 'PASS="hunter2"\nLog:Level=all\nPORT="81"\nKEY="a\nc2VjcmV0=="\n',
        labels: "owner='ann'",
      });
      const values = (name: string): unknown[] => {
        const { env, labels, args, mounts } = container(name);
        return [env.join(' '), labels['owner'], args?.join(' '), mounts[0]?.source];
      };
      await run('stack deploy -c old.yml s');
      for (let i = 0; i < 3; i++) {
        const { stderr } = await run('stack deploy -c new.yml s');
        assert.match(
          stderr,
          /warning: app\.env:1: s_web keeps its deployed value of PASS, .*write it without quotes/,
        );
        assert.doesNotMatch(stderr, /hunter2|c2VjcmV0|s_fresh keeps/);
        const kept =
          'ID=1234567890123456800 KEY=a\nc2VjcmV0== Log:Level=all Log=Level=all PASS="hunter2" PORT=81 V=1.1';
        assert.deepEqual(values('s_web'), [kept, "'ann'", 'echo', 'app_data']);
      }
      const fresh = 'ID=1234567890123456789 KEY=a\nc2VjcmV0== Log=Level=all PASS=hunter2 PORT=81 V=1.10';
      assert.deepEqual(values('s_fresh'), [fresh, 'ann', 'echo #1', 's_data']);
      for (const line of ['PASS=hunter2', 'PASS="hunter2"']) {
        write({ 'app.env': line });
        assert.doesNotMatch((await run('stack deploy -c new.yml s')).stderr, /PASS/);
        assert.ok(container('s_web').env.includes('PASS=hunter2'));
      }
    });

    it('is kept for the options of a package, secret ones too', async (t) => {
      const { write, run, container } = inDirectory(t, await start(t));
      write({ 'package.yml': PACKAGE, options: 'TITLE="a"\nKEY="hunter2"\n' });
      const state = (): unknown[] => [container('notes_web').env[1], container('notes_web').secrets[0]?.name];
      await run('package install package.yml --set TITLE="a" --set KEY="hunter2"');
      for (let i = 0; i < 2; i++) {
        const { stderr } = await run('package upgrade notes --options options');
        assert.match(
          stderr,
          /options:1: notes keeps its deployed option TITLE.*options:2: secret notes\.KEY keeps/s,
        );
        assert.doesNotMatch(stderr, /hunter2/);
        assert.deepEqual(state(), ['TITLE="a"', 'notes.KEY']);
      }
      await run('package upgrade notes --set TITLE=a --set KEY=hunter2');
      assert.doesNotMatch((await run('package upgrade notes --options options')).stderr, /keeps/);
      assert.deepEqual(state(), ['TITLE=a', 'notes.KEY.v2']);
    });

    it('is not left in silence when every service has a profile', async (t) => {
      const { write, run } = inDirectory(t, await start(t));
      write({ 'compose.yml': 'services: {debug: {image: y, profiles: [debug]}}' });
      assert.match((await run('stack deploy -c compose.yml s')).stderr, /no service is deployed.*--profile/);
    });

    it('includes a service whose profile is not active, even with --prune', async (t) => {
      const { write, run, container } = inDirectory(t, await start(t));
      write({ 'compose.yml': 'services: {web: {image: x}, debug: {image: y, profiles: [debug]}}' });
      await run('stack deploy -c compose.yml --profile debug s');
      const { stdout, stderr } = await run('stack deploy -c compose.yml --prune s');
      assert.match(stderr, /s_debug stays as it is/);
      assert.doesNotMatch(stdout, /Removing/);
      assert.equal(container('s_debug').image, 'y');
    });
  });
