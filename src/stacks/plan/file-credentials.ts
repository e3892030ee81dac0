/** Finds what looks like a credential in a project's file. The rest may be quoted: errors about a configuration do so. */
import { Buffer } from 'node:buffer';
import { CREDENTIAL_VALUE, isCredentialName } from './fields.ts';

const VALUE_LENGTH_MAX = 4096;
const PROGRAM = /\.(?:[cm]?[jt]sx?|py|rb|php|go|rs|java|cs|lua|pl|sql|html?|css|vue|md|map)$/i;
const SETTINGS = /\.(?:conf|cnf|cfg|ini|toml|ya?ml|json|xml|properties|env|sh|template)$/i;
const SECRET_PATH = /(?:^|\/)\.?(?:secrets?|credentials?|passwords?)(?:[/.]|$)/i;
const PRIVATE_KEY = /PRIVATE KEY(?: BLOCK)?-----((?:[^-]|-(?!-)){1,16384})-----END/g;
/** A name and the separator after it. */
const SETTING =
  /(?<![\w.-])([\w.-]{2,64})(?=(["']?\]?[ \t]{0,64}(?:=>|:=|:[ \t]{0,8}[|>]-?\r?\n|[=:>,])|[ \t]))/g;
/** A path, a variable, or a URL without a password or a path. */
const REFERENCE = /^(?:\.{0,2}\/[a-z\d_./-]+|\$(?:\{\w+\}|[a-z_]+|[A-Z_]+)|\w+:\/\/[\w.:-]+\/?)$/;
/** These directives of web servers name upstreams. */
const UPSTREAM = /^(?:proxy|fastcgi|uwsgi|scgi|grpc|memcached)_?pass(?![a-z])/i;
/** Tools fill these files with digests and encoded data. */
const CHECKSUMS = /(?:[.-]lock(?:\.json|\.yaml)?|\.(?:sum|map|svg|css|min\.js))$/i;
/** With punctuation, as Base64, and as a part of a path. */
const TOKENS = [/[^\s"'`=:,;<>]{16,}/g, /[\w+/-]{16,}/g, /[\w-]{16,}/g];
const CLASS_CHANGE = /[a-z](?=[A-Z\d])|[A-Z](?=\d|[A-Z][a-z])|\d(?=[A-Za-z])/g;

/** `path` is where a container sees the file. */
export function fileCredentials(path: string, mode: number, text: string): string[] {
  const isProgram = PROGRAM.test(path);
  const isSecret = !isProgram && SECRET_PATH.test(path);
  const isOpaque =
    !isProgram &&
    !SETTINGS.test(path) &&
    (isSecret ||
      isCredentialName(path.slice(path.lastIndexOf('/') + 1).replace(/_file$/i, '')) ||
      (mode & 0o077) === 0 ||
      !/\s/.test(text.trim()));
  return [
    ...(isOpaque ? [text, ...text.split('\n').map((line) => line.trim().split(/[:=]/).at(-1) ?? '')] : []),
    ...text.matchAll(PRIVATE_KEY).map(([, body = '']) => body.replaceAll('\\n', '\n')),
    ...urlPasswords(text),
    ...(CHECKSUMS.test(path) ? [] : generatedTokens(text)),
    ...text.matchAll(/\b(?:Bearer |Basic |IDENTIFIED BY ')([^\s"';]{8,})/g).map(([, token = '']) => token),
    ...(text.match(/[\w$./+-]{16,}/g) ?? []).filter((word) => CREDENTIAL_VALUE.test(word)),
    ...settingValues(text, isProgram, isSecret || isOpaque),
  ];
}

/** As they are written, and as a client decodes them. */
export function urlPasswords(text: string): string[] {
  return [...text.matchAll(/:\/\/[^\s/:@]{0,256}:([^\s@]{1,4096}(?:@[^\s@/"',]{0,256}){0,8})@/g)].flatMap(
    ([, password = '']) => [
      password,
      password.replace(/(?:%[\da-f]{2})+/gi, (run) => Buffer.from(run.replaceAll('%', ''), 'hex').toString()),
    ],
  );
}

/** Random text changes between digits and the two cases far more often than names and paths do. */
function generatedTokens(text: string): string[] {
  return [...new Set(TOKENS.flatMap((pattern) => text.match(pattern) ?? []))].filter((token) => {
    const changes = token.match(CLASS_CHANGE)?.length ?? 0;
    return token.length <= VALUE_LENGTH_MAX && changes * (/\d/.test(token) ? 6 : 4) >= token.length;
  });
}

/** The values of the settings with a credential's name, or of all. In a program, only string literals are values. */
function* settingValues(text: string, isProgram: boolean, wantsAll: boolean): Generator<string> {
  const uncommented = text.replace(/^[ \t]*(?:#|\/\/)[^=:\n]*$/gm, '');
  for (const { 1: name = '', 2: separator = '', index } of uncommented.matchAll(SETTING)) {
    const isWanted = isCredentialName(name) || (wantsAll && separator.trim() !== '');
    if (!isWanted || UPSTREAM.test(name)) continue;
    const start = index + name.length + separator.length;
    const rest = uncommented
      .slice(start, start + VALUE_LENGTH_MAX)
      .split('\n', 1)
      .join('')
      .trim();
    const quoted = /^(["'`])((?:\\.|[^\\])*?)\1/.exec(rest)?.[2];
    const bare = isProgram ? [] : [rest.replace(/;$/, ''), rest.split(/[\s;,<]/, 1)[0] ?? ''];
    const values = quoted === undefined ? bare : [quoted, quoted.replace(/\\(.)/g, '$1')];
    yield* values.filter((value) => !REFERENCE.test(value));
  }
}
