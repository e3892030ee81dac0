/** `stack deploy` with secrets and configs whose content changes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestCli } from '../../support/cli.ts';

for (const kind of ['secret', 'config'] as const) {
  function setUp() {
    const cli = new TestCli();
    const deploy = async (content: string, ...flags: string[]): Promise<string> => {
      const uses = `image: app, ${kind}s: [pw]`;
      cli.stdin = `services: {web: {${uses}, x-sidecars: {log: {${uses}}}}}\n${kind}s: {pw: {content: ${content}}}`;
      const { stdout, stderr } = await cli.run('stack', 'deploy', '-c', '-', ...flags, 'shop');
      return stdout + stderr;
    };
    const names = (): string[] => cli.api[`${kind}s`].map(({ spec }) => spec.name);
    return { cli, deploy, names };
  }

  test(`a changed ${kind} is a new version at the same path; earlier content reuses its version`, async () => {
    const { cli, deploy, names } = setUp();
    const used = (): unknown => {
      const { container, sidecars } = cli.api.services[0]?.spec.task ?? assert.fail();
      assert.deepEqual(sidecars?.[0]?.container[`${kind}s`], container[`${kind}s`]);
      return container[`${kind}s`].map(({ name, file }) => `${name} at ${file.name}`).join();
    };
    await deploy('one');
    assert.match(
      await deploy('two', '--dry-run'),
      /Would create \w+ shop_pw.v2\nWould update service shop_web/,
    );
    assert.deepEqual(names(), ['shop_pw']);
    await deploy('two');
    assert.equal(used(), 'shop_pw.v2 at pw');
    assert.match(await deploy('two'), /^Service shop_web is up to date/);
    await deploy('one');
    assert.equal(used(), 'shop_pw at pw');
    assert.deepEqual(names(), ['shop_pw', 'shop_pw.v2']);
  });

  test(`--prune removes versions of a ${kind} that no rollback needs, and none that belong to others`, async () => {
    const { cli, deploy, names } = setUp();
    cli.stdin = 'two';
    await cli.run(kind, 'create', 'shop_pw.v2', '-');
    for (const content of ['one', 'two', 'three']) await deploy(content);
    assert.deepEqual(names(), ['shop_pw.v2', 'shop_pw', 'shop_pw.v3', 'shop_pw.v4']);
    assert.match(await deploy('three', '--prune', '--dry-run'), /Would remove \w+ shop_pw\nnothing/);
    await deploy('three', '--prune');
    assert.deepEqual(names(), ['shop_pw.v2', 'shop_pw.v3', 'shop_pw.v4']);
  });
}
