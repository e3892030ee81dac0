/** The paths that a backup omits. Each starts at the top of its volume. */
import { EXCLUDED_PATHS_MAX } from './policy.ts';

const PATH_LENGTH_MAX = 255;

function segmentsOf(path: string): string[] {
  return path.split('/').filter((one) => one !== '' && one !== '.');
}

export function exclusionProblem(paths: readonly string[]): string | null {
  if (paths.length > EXCLUDED_PATHS_MAX) return `it can exclude at most ${EXCLUDED_PATHS_MAX} paths`;
  for (const path of paths) {
    const lead = `cannot exclude ${JSON.stringify(path)}`;
    const segments = segmentsOf(path);
    if (path.length > PATH_LENGTH_MAX || /^!|\p{Cc}/u.test(path) || segments.includes('..'))
      return `${lead}; name a path inside the volume, such as cache or logs/*.gz`;
    if (segments.every((one) => /^\*+$/.test(one)))
      return `${lead}, which would leave nothing to back up; turn the backup off instead`;
  }
  return null;
}

/** restic's pattern for a path of the volume at `root`. Only `*` keeps its special meaning. */
export function exclusionPattern(root: string, path: string): string {
  return [root, ...segmentsOf(path)].join('/').replace(/[?[\]\\]/g, String.raw`\$&`);
}
