/** The files of a draft as the directory of a project. */
import { resolve } from 'node:path/posix';
import { withPwd } from '../../../../../projects/find.ts';
import { memoryFiles } from '../../../../../projects/memory-files.ts';
import type { ProjectFiles, Workspace } from '../../../../../projects/ports.ts';
import type { Project } from '../editor/draft.ts';

/** Stands for the files' directory, so that paths which depend on it can be found. */
export const DIRECTORY = '/swarmd-editor-has-no-directory';

export function relative(text: string): string {
  return text.replaceAll(`${DIRECTORY}/`, '').replaceAll(DIRECTORY, '.');
}

export function workspaceOf(
  { sources, attachments, variables }: Project,
  report: Workspace['report'],
): Workspace {
  const texts = sources.map(({ file, text }) => ({ file, content: new TextEncoder().encode(text) }));
  const contents = new Map(
    [...attachments, ...texts].map(({ file, content }) => [resolve(DIRECTORY, file), content]),
  );
  const plain = memoryFiles(contents, DIRECTORY);
  const stat: ProjectFiles['stat'] = (path) => {
    const found = plain.stat(path);
    return found?.type === 'file' && isProgram(plain.read(path)) ? { ...found, mode: 0o755 } : found;
  };
  return withPwd({
    files: { ...plain, stat, root: DIRECTORY },
    cwd: DIRECTORY,
    env: variables,
    home: `${DIRECTORY}/~`,
    report,
  });
}

/** A browser does not tell a file's mode, and a bound entrypoint must be executable. */
function isProgram(content: Uint8Array): boolean {
  const start = String.fromCharCode(...content.subarray(0, 4));
  return start.startsWith('#!') || start === '\x7fELF';
}
