<!-- The shell does not start without this file. -->
<configuration/>
