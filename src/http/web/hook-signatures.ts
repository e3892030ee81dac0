/** Checks that a push hook was sent by someone who knows its secret. The body is hashed as it arrives. */
import { createHmac, hash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { HOOK_SECRET_PREFIX } from '../../model/follow/hook.ts';

export interface HookCheck {
  update(chunk: Buffer): void;
  /** A digest that a repeat of the hook shares; null if the hook is not authentic. */
  finish(): string | null;
}

/** A sender lists several signatures while it changes its key. */
const SIGNATURES_MAX = 8;

function isSame(a: string, b: string): boolean {
  return timingSafeEqual(hash('sha256', a, 'buffer'), hash('sha256', b, 'buffer'));
}

export function hookCheck(headers: IncomingHttpHeaders, secret: string): HookCheck {
  const header = (name: string): string => String(headers[name] ?? '');
  const token = header('x-gitlab-token');
  if (token === '' && header('webhook-signature') !== '') return standardCheck(header, secret);
  const hmac = createHmac('sha256', secret);
  // Gitea and Forgejo send GitHub's header too, but of a form they sign only the field's value.
  const isField =
    header('x-gitea-signature') + header('x-forgejo-signature') !== '' &&
    header('content-type').startsWith('application/x-www-form-urlencoded');
  const decode = isField ? payloadDecoder() : undefined;
  return {
    update: (chunk) => void hmac.update(decode?.(chunk) ?? chunk),
    finish() {
      const digest = hmac.digest('hex');
      // Bitbucket puts its SHA-256 into the header in which GitHub sends a SHA-1.
      const signature = header('x-hub-signature-256') || header('x-hub-signature');
      const isSigned = isSame(signature, `sha256=${digest}`);
      return isSigned || isSame(token, secret) ? digest : null;
    },
  };
}

/** GitLab's signing token, which follows the Standard Webhooks specification. */
function standardCheck(header: (name: string) => string, secret: string): HookCheck {
  const key = Buffer.from(secret.slice(HOOK_SECRET_PREFIX.length), 'base64');
  const hmac = createHmac('sha256', key).update(`${header('webhook-id')}.${header('webhook-timestamp')}.`);
  return {
    update: (chunk) => void hmac.update(chunk),
    finish() {
      const expected = `v1,${hmac.digest('base64')}`;
      const given = header('webhook-signature').split(' ', SIGNATURES_MAX);
      return given.some((one) => isSame(one, expected)) ? expected : null;
    },
  };
}

const [PERCENT, PLUS, SPACE] = [0x25, 0x2b, 0x20];

/** Decodes the value of the form `payload=VALUE`. An escape such as `%7B` may be split between two chunks. */
function payloadDecoder(): (chunk: Buffer) => Buffer {
  let [skipped, digitsLeft, escaped] = [0, 0, 0];
  return (chunk) => {
    const decoded = Buffer.alloc(chunk.length);
    let length = 0;
    for (const byte of chunk) {
      if (skipped < 'payload='.length) skipped++;
      else if (digitsLeft > 0) {
        // The low four bits of a digit are its value, and those of a letter are 9 less.
        escaped = ((escaped << 4) + (byte & 15) + (byte > 0x39 ? 9 : 0)) & 255;
        if (--digitsLeft === 0) decoded[length++] = escaped;
      } else if (byte === PERCENT) digitsLeft = 2;
      else decoded[length++] = byte === PLUS ? SPACE : byte;
    }
    return decoded.subarray(0, length);
  };
}
