/** Debian's Chromium on a host of a test bed, which has no route to anything outside the bed. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { shellWord } from '../../../src/dashboard/browser/ui/command-line.ts';
import type { Host } from './hosts.ts';

/** The tests share two processors with engines and daemons. */
const PATIENCE_MS = 60_000;

export async function startChromium(host: Host, flags: readonly string[] = []): Promise<Browser> {
  const executablePath = join(host.directory, 'chromium');
  // The full browser would also draw its own window, for each profile.
  const command = host.command(['chromium-headless-shell']).map(shellWord).join(' ');
  writeFileSync(executablePath, `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
  // Playwright's own flags turn off updates and background traffic.
  return await chromium.launch({ executablePath, args: ['--disable-gpu', ...flags], timeout: PATIENCE_MS });
}

/** One person's browser profile with an open tab. */
export class Visitor {
  readonly page: Page;
  readonly #origin: string;
  /** Uncaught errors, violations of the content security policy, and `alert()`. */
  readonly #faults: string[] = [];
  readonly #requests = new Set<string>();

  private constructor(page: Page, origin: string) {
    this.page = page;
    this.#origin = origin;
    page.on('pageerror', (error) => this.#faults.push(error.stack ?? error.message));
    page.on('dialog', (dialog) => {
      if (dialog.type() !== 'beforeunload')
        this.#faults.push(`a script opened a dialog: ${dialog.message()}`);
      void dialog.accept();
    });
    page.on('console', (message) => {
      if (/Content Security Policy|Trusted(HTML|Script|Type)/.test(message.text()))
        this.#faults.push(message.text());
    });
    page.on('request', (request) => this.#requests.add(request.url()));
    page.on('websocket', (socket) => this.#requests.add(socket.url().replace(/^ws/, 'http')));
  }

  static async open(browser: Browser, origin: string, options: BrowserContextOptions = {}): Promise<Visitor> {
    const viewport = { width: 1360, height: 860 };
    const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport, ...options });
    context.setDefaultTimeout(PATIENCE_MS);
    return new Visitor(await context.newPage(), origin);
  }

  /** Opens a view, such as `#/services`. */
  async visit(address: string): Promise<void> {
    await this.page.goto(`${this.#origin}/${address}`);
  }

  /** Waits until a text is visible. */
  async sees(text: string | RegExp): Promise<void> {
    await this.page.getByText(text).filter({ visible: true }).first().waitFor();
  }

  /** The serious and critical findings of axe-core on the page as it is. */
  async accessibilityProblems(): Promise<string[]> {
    // Evaluated through the debugger, which the page's policy does not restrict.
    if (await this.page.evaluate('window.axe === undefined'))
      await this.page.evaluate(
        readFileSync(fileURLToPath(import.meta.resolve('axe-core/axe.min.js')), 'utf8'),
      );
    const violations: { id: string; impact: string; nodes: { html: string }[] }[] = await this.page.evaluate(
      "axe.run({ resultTypes: ['violations'] }).then((results) => results.violations)",
    );
    return violations
      .filter(({ impact }) => impact === 'serious' || impact === 'critical')
      .map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`);
  }

  /** Closes the profile. Fails if a page had a fault, or requested anything but its own files and API. */
  async close(otherOrigins: readonly string[] = []): Promise<void> {
    await this.page.context().close();
    const isOwn = (url: URL): boolean =>
      url.origin === this.#origin &&
      /^\/(swarmd\/v1\/[\w.-]+|callback|[\w-]+\.(js|css|svg))?$/.test(url.pathname);
    const foreign = [...this.#requests]
      .map((text) => new URL(text))
      .filter((url) => url.protocol !== 'blob:' && !isOwn(url) && !otherOrigins.includes(url.origin));
    assert.deepEqual([...this.#faults, ...foreign.map(String)], []);
  }
}
