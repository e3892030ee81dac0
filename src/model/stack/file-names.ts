/** The files that Compose looks for, in the order in which it prefers them. */
export const DEFAULT_FILES = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml'];

/** A directory with one of these is a source tree, and not data. */
export const SOURCE_TREE_MARKS = [...DEFAULT_FILES, '.git'];
