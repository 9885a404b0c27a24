# SPDX-License-Identifier: Apache-2.0
#
# millrace_install_licences(<directory> <packages> <option of install()>...): installs the licences of the Debian
# packages whose code a file contains. A name may have a wildcard.
function(millrace_install_licences directory packages)
  list(TRANSFORM packages REPLACE "^(.+)$" "/usr/share/doc/\\1/copyright")
  file(GLOB files ${packages})
  foreach(file IN LISTS files)
    string(REGEX REPLACE "/usr/share/doc/(.*)/copyright" "\\1.txt" name ${file})
    file(REAL_PATH ${file} file)
    install(FILES ${file} DESTINATION ${directory} RENAME ${name} ${ARGN})
  endforeach()
endfunction()
