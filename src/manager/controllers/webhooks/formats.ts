/** The body of a message for each kind of receiver. In every format, a task's error stays text and mentions nobody. */
import { escapeValue } from '../../../base/control-characters.ts';
import type { WebhookFormat } from '../../../model/history/webhook.ts';

export interface Notice {
  readonly type: string;
  readonly atMs: number;
  readonly lines: readonly string[];
  readonly data: object;
}

/** Discord takes 2,000 characters, of which the code block needs some. */
const DISCORD_BYTES_MAX = 1_990;
/** ntfy makes an attachment of more than 4,096 bytes, and Slack and Mattermost may split a post at 4,000 characters. */
const CHAT_BYTES_MAX = 3_990;

export function bodyOf({ type, atMs, lines: raw, data }: Notice, format?: WebhookFormat): string {
  const lines = raw.map((line) => escapeValue(line));
  const short = fitted(lines, format === 'discord' ? DISCORD_BYTES_MAX : CHAT_BYTES_MAX);
  switch (format) {
    case undefined:
      return JSON.stringify({ type, timestamp: new Date(atMs).toISOString(), ...slackText(lines), data });
    case 'slack':
      return JSON.stringify({ ...slackText(short), unfurl_links: false, unfurl_media: false });
    case 'mattermost':
      // It rewrites Slack's `<!channel>` and `<url|text>` even in code.
      return JSON.stringify({ text: codeBlock(short).replaceAll('<', '‹') });
    case 'discord':
      return JSON.stringify({ content: codeBlock(short), allowed_mentions: { parse: [] } });
    case 'teams':
      return JSON.stringify({ type: 'message', attachments: [adaptiveCard(short)] });
    case 'ntfy':
      return short.join('\n');
    case 'heartbeat':
      return '';
  }
}

export function contentTypeOf(format?: WebhookFormat): string {
  return format === 'ntfy' ? 'text/plain; charset=utf-8' : 'application/json';
}

/** Gives each line an equal share, so that every alert is named. */
function fitted(lines: readonly string[], bytesMax: number): readonly string[] {
  if (Buffer.byteLength(lines.join('\n')) <= bytesMax) return lines;
  const share = new Uint8Array(Math.floor(bytesMax / lines.length) - Buffer.byteLength('…\n'));
  return lines.map((line) => {
    const { read } = new TextEncoder().encodeInto(line, share);
    return read === line.length ? line : `${line.slice(0, read)}…`;
  });
}

/** Slack's three escapes, and a zero-width space in `@name`. */
function slackText(lines: readonly string[]): { readonly text: string; readonly mrkdwn: false } {
  const text = lines
    .join('\n')
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('@', '@\u200b');
  return { text, mrkdwn: false };
}

function codeBlock(lines: readonly string[]): string {
  return ['```', ...lines.map((line) => line.replaceAll('`', "'")), '```'].join('\n');
}

/** Unlike a `TextBlock`, a `TextRun` is not read as Markdown. */
function adaptiveCard(lines: readonly string[]): object {
  const body = lines.map((text) => ({ type: 'RichTextBlock', inlines: [{ type: 'TextRun', text }] }));
  return {
    contentType: 'application/vnd.microsoft.card.adaptive',
    contentUrl: null,
    content: {
      $schema: 'http://adaptivecards.io/schemas/adaptive-card.json',
      type: 'AdaptiveCard',
      version: '1.2',
      body,
    },
  };
}
