/** Turns what a failed git has printed into one line without credentials, which any reader of the stack may see. */
import { type GitCredentials, type GitUrl, TOKEN_USER } from '../../../../model/follow/git-names.ts';

const MESSAGE_LENGTH_MAX = 600;
const SERVER_LINE = /^remote: */;

/** @param noCredentials the advice if the server asks for credentials. */
export function reasonIn(
  stderr: string,
  { protocol }: GitUrl,
  credentials: GitCredentials | null,
  noCredentials: string,
): string {
  if (/could not read (?:Username|Password)/.test(stderr))
    return `the server asks for credentials; ${noCredentials}`;
  // Marking it as safe would let its owner's configuration run commands as this user.
  if (protocol === 'file' && stderr.includes('safe.directory'))
    return 'it belongs to another user; read it as that user, with ssh://USER@HOST/PATH';
  if (
    credentials?.kind === 'password' &&
    credentials.username === TOKEN_USER &&
    stderr.includes('Authentication failed')
  )
    return 'the server rejects the token; if it needs a user name too, as Bitbucket does, give USER:TOKEN';
  const lines = stderr.split(/[\r\n]+/);
  const own = lines
    .filter((line) => !/^(?:remote:|@@@|Please make sure|and the repository exists|$)/.test(line))
    .map((line) => line.replace(/^(?:fatal|error): /, '').replace(/\.$/, ''));
  const reason = masked(own.join('; '), credentials).slice(-MESSAGE_LENGTH_MAX);
  // The server's text may repeat the request. It is worth that risk only at a 403, where nothing else says that
  // a token lacks a right, or must be approved for single sign-on.
  const said = reason.endsWith('error: 403') ? lines.filter((line) => SERVER_LINE.test(line)) : [];
  const text = masked(said.map((line) => line.replace(SERVER_LINE, '').trim()).join(' '), credentials)
    .replace(/\p{Cc}/gu, ' ')
    .trim();
  if (text !== '') return `${reason}; the server says: ${text.slice(0, MESSAGE_LENGTH_MAX).toWellFormed()}`;
  return reason || 'git failed without a message';
}

/** Hides the password as it is, and as a header, a URL or JSON has it. */
function masked(text: string, credentials: GitCredentials | null): string {
  if (credentials?.kind !== 'password' || credentials.password === '') return text;
  const { username, password } = credentials;
  const header = Buffer.from(`${username}:${password}`).toString('base64').replace(/=+$/, '');
  const forms = [header, password].flatMap((one) => [
    encodeURIComponent(one),
    JSON.stringify(one).slice(1, -1),
    one,
  ]);
  return forms.reduce((rest, form) => rest.replaceAll(form, '***'), text);
}
