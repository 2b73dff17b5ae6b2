// Package codesnap freezes the code of a project for sbatch --snapshot. It is portable, because the laptop's program
// selects files with it on macOS and Windows. Every function acts as the user; root must call none of them for a user.
//
// [Select] chooses a project's code. [Store.Take] copies it into the user's store, where each content is kept once, and
// returns the ID of a [Manifest]. A job's request holds that ID and the store's directory.
//
// # The view
//
// On a node, [Store.Load] and [Store.Check] run before the script. The view then serves [Manifest.Files] with
// [Store.Open], and everything else from the real folder. A listed file's directories may be gone from the real folder.
// The list includes the files below .git that fix HEAD and the index.
//
// The view keeps a [Write] for each file that jobs change and that a snapshot could hold. A job uses the real file in place
// of its snapshot's as long as only jobs have changed it since that version.
//
// # A copy without Git
//
// The laptop's program sends the files of [Select], and then calls [WriteOrigin] on the cluster with
// [Selection.Origin]. On the cluster, Select takes the folder that holds [OriginFile] as the project, and that file in
// place of Git's list and commit. The program then only has to run sbatch --snapshot in that folder or below it.
package codesnap
