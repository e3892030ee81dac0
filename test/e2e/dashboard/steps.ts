/** What people do in the dashboard, in the steps that several tests share. */
import type { Locator } from 'playwright-core';
import type { Visitor } from '../lib/browser.ts';
import type { Daemon } from '../lib/daemon.ts';

/** Creates a token, and returns its text. `flags` are those of `token create`. */
export async function createToken(
  daemon: Daemon,
  name: string,
  role: string,
  ...flags: readonly string[]
): Promise<string> {
  const output = await daemon.run('token', 'create', '--name', name, '--role', role, ...flags);
  const token = /SWMAPI-\S+/.exec(output)?.[0];
  if (token === undefined) throw new Error(`no token in ${output}`);
  return token;
}

export function button(within: Visitor | Locator, name: string): Locator {
  return ('getByRole' in within ? within : within.page).getByRole('button', { name, exact: true });
}

/** The card with this title. */
export function card({ page }: Visitor, title: string): Locator {
  return page.locator('section', { has: page.getByRole('heading', { name: title, exact: true }) }).last();
}

/** Fills in and sends the sign-in form, on its page or in its dialog. */
export async function enterToken(visitor: Visitor, token: string): Promise<void> {
  await visitor.page.getByLabel('Token', { exact: true }).fill(token);
  await button(visitor, 'Sign in').click();
}

/** Opens an address, signs in, and waits for the page. */
export async function signIn(visitor: Visitor, token: string, address = '#/'): Promise<void> {
  await visitor.visit(address);
  await enterToken(visitor, token);
  await visitor.page.getByRole('banner').waitFor();
}

export function editor({ page }: Visitor): Locator {
  return page.getByRole('textbox', { name: /^Text of / });
}

/** The editor renders only the lines near its viewport, so this is the whole of a short text only. */
export async function editorText(visitor: Visitor): Promise<string> {
  return (await editor(visitor).locator('.cm-line').allTextContents()).join('\n');
}

/** Replaces the editor's text by pasting. */
export async function typeText(visitor: Visitor, text: string): Promise<void> {
  await editor(visitor).press('ControlOrMeta+a');
  await editor(visitor).evaluate((element, pasted) => {
    const { DataTransfer, ClipboardEvent } = element.ownerDocument.defaultView;
    const clipboardData = new DataTransfer();
    clipboardData.setData('text/plain', pasted);
    element.dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true }));
  }, text);
}

/** Opens the editor for a new stack, and enters its name and text. */
export async function draftStack(visitor: Visitor, stack: string, text: string): Promise<void> {
  await visitor.visit('#/deploy');
  await visitor.page.getByLabel('Stack name').fill(stack);
  await typeText(visitor, text);
}

/** Opens a deployed stack in the editor, and returns its text. */
export async function editStack(visitor: Visitor, stack: string): Promise<string> {
  await visitor.visit(`#/deploy/${stack}`);
  await button(visitor, 'Edit').click();
  await editor(visitor).waitFor();
  return await editorText(visitor);
}

/** Goes from the editor or a package's form to the plan. */
export async function review(visitor: Visitor): Promise<void> {
  await button(visitor, 'Review').click();
  await card(visitor, 'Changes').waitFor();
}

/** Applies the plan, and waits for the page of its rollout. */
export async function apply(visitor: Visitor): Promise<void> {
  await button(visitor, 'Apply').click();
  await visitor.page.getByRole('heading', { name: /^Rollout of / }).waitFor();
}

export async function reviewAndApply(visitor: Visitor): Promise<void> {
  await review(visitor);
  await apply(visitor);
}

/** Waits until an element has a text. */
export async function shows(element: Locator, text: string | RegExp): Promise<void> {
  await element.filter({ hasText: text }).first().waitFor();
}

/** The rows of tables that have all of these texts. */
export function rows(within: Visitor | Locator, ...texts: readonly (string | RegExp)[]): Locator {
  const all = ('getByRole' in within ? within : within.page).getByRole('row');
  return texts.reduce((found: Locator, hasText) => found.filter({ hasText }), all);
}

/** Clicks a link of the page. */
export async function follow({ page }: Visitor, name: string | RegExp): Promise<void> {
  await page.getByRole('main').getByRole('link', { name, exact: true }).first().click();
}

/** Confirms the open dialog, and waits until its change is made. */
export async function confirm({ page }: Visitor, label: string): Promise<void> {
  await button(page.getByRole('dialog'), label).click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

/** Makes the body of a test, whose failure says what the page showed. */
export function onPage(visitor: () => Visitor, steps: () => Promise<void>): () => Promise<void> {
  return async () => {
    try {
      await steps();
    } catch (cause) {
      const { page } = visitor();
      const shown = await page.locator('body').ariaSnapshot().catch(String);
      throw new Error(`${page.url()} showed:\n${shown}`, { cause });
    }
  };
}
